"""Starts the broker on this machine or in its container, and edits its files."""
