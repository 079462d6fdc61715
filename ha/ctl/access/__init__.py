"""Commands for users, tokens, permissions and virtual hosts."""
