"""Commands that find damaged data and recover from it."""
