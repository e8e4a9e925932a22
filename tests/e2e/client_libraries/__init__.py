"""The Python, Node.js, Go and C clients."""
