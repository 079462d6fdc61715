// The banner: one line with the worst problem, which unfolds into the list of all problems and their remedies.
import {h, put} from "./dom.js";

const manualLink = section => h("a", {href: `manual/${section}`, target: "_blank"}, "Manual");

const advice = ({remedy, command}) => remedy && h("div", {className: "remedy"}, remedy, " ", command && h("code", {}, command));

function item(problem) {
    const {level, text, href, manual} = problem;
    return h("li", {className: level}, text, " ", href && h("a", {href}, "Details"), " ", manual && manualLink(manual), advice(problem));
}

/** Shows `problems`, each {level, text, remedy, command, href, manual}, worst first. An unfolded banner stays unfolded. */
export function showBanner(problems) {
    const banner = document.getElementById("banner");
    const content = JSON.stringify(problems);
    if (banner.dataset.content === content) return; // A screen reader would read it out again.
    banner.dataset.content = content;
    const [worst, ...others] = problems;
    put(
        banner,
        worst &&
            h(
                "details",
                {className: worst.level, open: banner.querySelector("details")?.open},
                h(
                    "summary",
                    {},
                    h("span", {className: "worst"}, worst.text),
                    worst.href && h("a", {href: worst.href}, "Details"),
                    worst.manual && manualLink(worst.manual),
                    others.length > 0 && h("span", {className: "more"}, `+${others.length} more`),
                ),
                advice(worst),
                others.length > 0 && h("ul", {}, others.map(item)),
            ),
    );
}
