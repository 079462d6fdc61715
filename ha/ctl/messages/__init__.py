"""Commands that find, move, export and import messages."""
