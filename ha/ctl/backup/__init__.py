"""Backups, the continuous archive, and restores from both."""
