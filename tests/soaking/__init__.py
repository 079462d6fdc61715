"""The modules of tests/soak."""
