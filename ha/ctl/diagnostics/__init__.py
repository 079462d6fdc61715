"""Health checks, explanations and the support bundle."""
