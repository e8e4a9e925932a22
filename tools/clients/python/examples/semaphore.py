"""Take a slot of a semaphore, and show how many are in use.  Usage: python3 semaphore.py"""
import holdfast

client = holdfast.Client()

with client.lock("api/calls", limit=5, wait=600):
    if info := client.get("api/calls"):
        print(len(info.holders), "of", info.limit, "slots in use")
