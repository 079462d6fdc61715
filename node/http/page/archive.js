// The state and age of the continuous archive.
import {tryGet} from "./api.js";
import {bytes, card, count, duration, h} from "./dom.js";
import {age} from "./standby.js";

const AGE_TO_WORRY_MS = 60000; // as in the alert rule WarrenArchiveBehind

/** Null if this user may not see the status. */
export const archiveStatus = () => tryGet("archive", null);

/** The section of the overview. A cluster without an archive has none. */
export function archivePanel(archive) {
    if (!archive?.url) return "";
    const oldest = archive.periods?.[0];
    return h(
        "section",
        {},
        h("h2", {}, "Archive"),
        h(
            "div",
            {className: "cards"},
            card("state", archive.state, archive.url),
            "age_ms" in archive && card("age of the archive", h("span", {className: archive.age_ms > AGE_TO_WORRY_MS ? "warn" : ""}, age(archive.age_ms))),
            oldest && card("oldest moment", new Date(oldest.from_ms).toLocaleString(), `retention: ${duration(archive.retention_ms)}`),
            archive.gaps?.length > 0 && card("gaps", count(archive.gaps.length), archive.gaps.at(-1).reason),
            archive.state === "copying" && card("base copy", bytes(archive.copied_bytes), `of ${bytes(archive.copy_bytes)}`),
        ),
    );
}
