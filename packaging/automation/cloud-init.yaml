#cloud-config
# Joins a new instance to a Holdfast cluster as a mount. The image must have Holdfast installed.
#
# Replace the three lines below with one token from each node:
#
#     holdfast cluster invite mount --for 30d --uses 10000
#
# Every process that can read the instance's user data can use the tokens. Prefer a secret store if you have one.
write_files:
  - path: /run/holdfast-tokens
    defer: true # A reboot before the last stage would empty /run.
    permissions: "0600"
    content: |
      TOKEN-OF-NODE-1
      TOKEN-OF-NODE-2
      TOKEN-OF-NODE-3
runcmd:
  # A name has at most 64 characters. The end of a longer instance ID is its unique part.
  - >-
    holdfast cluster join /run/holdfast-tokens --name "$(tail -c 61 /var/lib/cloud/data/instance-id)"
    && rm /run/holdfast-tokens
