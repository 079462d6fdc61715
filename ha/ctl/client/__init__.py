"""Finds a node and calls its HTTP API."""
