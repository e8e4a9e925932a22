"""The Python, Node.js, Go, Java and C clients."""
