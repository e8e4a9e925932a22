"""Take one of three GPUs, and then two of them together.  Usage: python3 pool.py"""
import holdfast

GPUS = ["gpu/0", "gpu/1", "gpu/2"]
client = holdfast.Client()

with client.lock_any(GPUS, wait=600) as gpu:
    print("single", gpu.name, gpu.token, flush=True)

# The job holds no GPU until two are free, so two such jobs cannot deadlock.
with client.lock_any(GPUS, count=2, wait=600) as pair:
    for name, token in pair.tokens.items():
        print("pair", name, token)
