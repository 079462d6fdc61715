// Rules for the scripts of the management page, which run in browsers.
const browser = ["console", "document", "fetch", "location", "history", "localStorage", "sessionStorage", "window", "navigator",
                 "setTimeout", "clearTimeout", "setInterval", "clearInterval", "requestAnimationFrame", "btoa", "atob", "alert",
                 "confirm", "prompt", "Blob", "File", "FileReader", "FormData", "Headers", "Request", "Response", "URL",
                 "URLSearchParams", "AbortController", "Event", "CustomEvent", "HTMLElement", "Node", "TextDecoder",
                 "TextEncoder", "matchMedia", "performance", "ResizeObserver", "scrollTo", "IntersectionObserver", "EventSource",
                 "AbortSignal", "crypto"];

export default [{
    languageOptions: {
        ecmaVersion: 2022,
        sourceType: "module",
        globals: Object.fromEntries(browser.map((name) => [name, "readonly"])),
    },
    rules: {
        "no-undef": "error", "no-unused-vars": "error", "no-const-assign": "error", "no-dupe-keys": "error",
        "no-redeclare": "error", "no-unreachable": "error", "no-shadow-restricted-names": "error", "no-self-assign": "error",
        "eqeqeq": ["error", "always", {null: "ignore"}], "prefer-const": "error", "no-var": "error", "no-eval": "error",
        "no-implied-eval": "error", "use-isnan": "error", "valid-typeof": "error", "no-fallthrough": "error",
    },
}, {
    files: ["docs/examples/**"],    // These run in Node.js.
    languageOptions: {sourceType: "commonjs", globals: {process: "readonly", Buffer: "readonly"}},
}];
