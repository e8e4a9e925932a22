name: Toolchain
description: Install GCC 16 and Node.js 26, which are newer than those of Debian 12 and 13

runs:
  using: composite
  steps:
    # The slow tests also install Terraform, Kubernetes and MinIO with micromamba.
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
    - run: .ci/toolchain
      shell: bash
