// The search script of MkDocs reads this variable to find its index.
window.base_url = ".";
