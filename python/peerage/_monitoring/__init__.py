"""Sums up the figures of workers and puts them into words, for the commands, the health check and the dashboard."""
