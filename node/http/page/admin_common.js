// What the views of the Admin tab share. The address can name one object, and the lists then show only what belongs to it.
import {h} from "./dom.js";

export const only = (rows, key, name) => rows.filter(row => !name || row[key] === name);

export const heading = (part, all, one, name) =>
    name ? [h("h1", {}, `${one} ${name}`), h("p", {}, h("a", {href: `#/admin/${part}`}, `All ${all.toLowerCase()}`))] : [h("h1", {}, all)];
