"""Small utilities that the client, the TaskTracker and the Django integration share."""
