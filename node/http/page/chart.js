// Charts over time. Pointing at one shows that moment's figures in all of them; arrow keys do the same, and a screen reader
// reads the figures out.
import {count, h} from "./dom.js";

const COLOURS = ["--one", "--two", "--three", "--four", "--bad", "--quiet"];
const TICKS_MAX = 7;
const EDGE = 40; // of a thousand: no time is written so near the ends
const STEPS_MS = [10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14400, 28800, 86400].map(seconds => seconds * 1000);

let pointed = null; // the moment that someone points at, in ms; it outlives a refresh

const clock = (ms, seconds) =>
    new Date(ms).toLocaleTimeString("sv", {hour: "2-digit", minute: "2-digit", second: seconds ? "2-digit" : undefined});

/** The next round number: what a scale ends with. `thousand`: 1024 for bytes. */
function roundUp(value, thousand) {
    if (value <= 1) return 1;
    const unit = thousand ** Math.floor(Math.log(value) / Math.log(thousand));
    const power = unit * 10 ** Math.floor(Math.log10(value / unit));
    return [1, 1.5, 2, 3, 4, 5, 6, 8, 10].map(step => step * power).find(round => round >= value) ?? value;
}

/** What held at that moment: the last point that is not later. */
function valueAt(points, ms) {
    let found;
    for (const point of points) {
        if (point[0] > ms) break;
        found = point[1];
    }
    return found;
}

function ticks(from, to) {
    const step = STEPS_MS.find(one => (to - from) / one <= TICKS_MAX) ?? STEPS_MS.at(-1);
    const zone = new Date(to).getTimezoneOffset() * 60000; // hours of the day, as the reader's clock has them
    const found = [];
    for (let ms = Math.ceil((from - zone) / step) * step + zone; ms <= to; ms += step) found.push({ms, text: clock(ms, step < 60000)});
    return found;
}

function line(points, x, y) {
    return points.map(([ms, value], at) => `${at ? "L" : "M"}${x(ms).toFixed(1)} ${y(value).toFixed(2)}`).join("");
}

function shapes(series, x, y) {
    return series.flatMap(({points}, at) => {
        if (!points.length) return [];
        const path = line(points, x, y);
        const [first, last] = [x(points[0][0]).toFixed(1), x(points.at(-1)[0]).toFixed(1)];
        return [
            at === 0 && h("path", {d: `${path}L${last} 100L${first} 100Z`, className: "area"}),
            h("path", {d: path, className: "curve", stroke: `var(${COLOURS[at]})`}),
        ];
    });
}

/** Keys move the moment along the points of the longest series. */
function moveBy(event, times) {
    const at = pointed === null ? times.length - 1 : times.findLastIndex(ms => ms <= pointed);
    const to = {ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: times.length - 1}[event.key];
    if (event.key === "Escape") pointAt(null);
    if (to === undefined || !times.length) return;
    event.preventDefault();
    pointAt(times[Math.max(0, Math.min(times.length - 1, to))]);
}

function pointAt(ms) {
    pointed = ms;
    for (const plot of document.querySelectorAll(".plot")) plot.follow();
}

function hatch({since, until, text}, x) {
    const [left, right] = [Math.max(0, x(since)), x(until)];
    const place = `left: ${(left / 10).toFixed(2)}%; width: ${((right - left) / 10).toFixed(2)}%`;
    return h("span", {className: "gap", style: place, title: text}, right - left > 150 && text);
}

/**
 * `series`: [{name, points: [[ms, value], ...]}, ...], each rising in time. `marks`: [{at, level, text}, ...].
 * `span`: [from, to] in ms. `gap`: {since, until, text}, where sums are not whole. `thousand`: 1024 for bytes.
 */
export function timeChart({title, series, span: [from, to], marks = [], gap, format = count, thousand = 1000}) {
    const top = roundUp(Math.max(0, ...series.flatMap(one => one.points.map(point => point[1]))), thousand);
    const x = ms => ((ms - from) / (to - from)) * 1000;
    const y = value => 100 - (value / top) * 100;
    const times = series.reduce((longest, one) => (one.points.length > longest.length ? one.points : longest), []).map(p => p[0]);
    const values = series.map(() => h("b"));
    const moment = h("span", {className: "moment"});
    const needle = h("i", {className: "needle"});
    const across = ms => `left: ${(x(ms) / 10).toFixed(2)}%`;

    const plot = h(
        "div",
        {
            className: "plot",
            tabIndex: 0,
            role: "slider",
            "aria-label": title,
            "aria-valuemin": 0,
            "aria-valuemax": Math.max(0, times.length - 1),
            onkeydown: event => moveBy(event, times),
            onpointermove: event => {
                const box = plot.getBoundingClientRect();
                pointAt(from + ((event.clientX - box.left) / box.width) * (to - from));
            },
            onpointerleave: () => pointAt(null),
        },
        h(
            "svg",
            {viewBox: "0 0 1000 100", preserveAspectRatio: "none", "aria-hidden": "true"},
            [0, 50].map(at => h("line", {x1: 0, x2: 1000, y1: at, y2: at, className: "grid"})),
            shapes(series, x, y),
        ),
        h("span", {className: "scale", style: "top: 0"}, format(top)),
        h("span", {className: "scale", style: "top: 50%"}, format(top / 2)),
        marks
            .filter(mark => mark.at >= from && mark.at <= to)
            .map(mark => h("i", {className: `mark ${mark.level}`, style: across(mark.at), title: `${clock(mark.at, true)} ${mark.text}`})),
        gap && gap.until > from && hatch(gap, x),
        needle,
        times.length < 2 && h("span", {className: "none"}, "No data yet. The first samples appear within a minute."),
    );
    plot.follow = () => {
        const ms = pointed === null ? to : Math.max(from, Math.min(to, pointed));
        series.forEach((one, at) => (values[at].textContent = format(valueAt(one.points, ms))));
        moment.textContent = pointed === null ? "" : clock(ms, true);
        needle.hidden = pointed === null;
        needle.style = across(ms);
        const spoken = series.map((one, at) => `${one.name} ${values[at].textContent}`).join(", ");
        plot.setAttribute("aria-valuenow", Math.max(0, times.findLastIndex(time => time <= ms)));
        plot.setAttribute("aria-valuetext", `${clock(ms, true)}: ${spoken}`);
    };
    plot.follow();

    return h(
        "figure",
        {className: "chart"},
        h("figcaption", {}, title, moment),
        h(
            "div",
            {className: "legend"},
            series.map((one, at) => h("span", {}, h("i", {style: `background: var(${COLOURS[at]})`}), `${one.name} `, values[at])),
        ),
        plot,
        h("div", {className: "times", "aria-hidden": "true"}, ticks(from, to)
                .filter(({ms}) => x(ms) > EDGE && x(ms) < 1000 - EDGE)
                .map(({ms, text}) => h("span", {style: across(ms)}, text))),
    );
}
