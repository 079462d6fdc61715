"""Commands for membership, zones and upgrades."""
