"""Commands that show or change one running node."""
