output "source" {
  description = "The cluster, for mount -t holdfast, holdfast --cluster and gateways."
  value       = local.source
}

output "fstab" {
  description = "A line for /etc/fstab of machines that use the locks."
  value       = local.fstab
}

output "machines" {
  description = "For each machine its node, address, zone and instance."
  value = {
    for m, id in var.nodes : m => {
      node     = id
      address  = local.address[m]
      zone     = local.subnet[m].zone
      instance = aws_instance.machine[m].id
    }
  }
}

output "next" {
  description = "What to type next."
  value       = <<-EOT
    The machines install themselves for some minutes.  Then the last command here is silent; else it says what is missing:

        aws ssm start-session --region ${data.aws_region.here.region} --target ${aws_instance.machine["a"].id}
        sudo -i holdfast status --check

    For each machine that is to use the locks, make a certificate, and copy it there as /etc/holdfast/tls:

        holdfast cert ${abspath(var.certificates)} mount/HOST

    There, as root, with the package holdfast:

        mkdir -p /locks
        echo '${local.fstab}' >>/etc/fstab
        mount /locks
  EOT
}

locals {
  source = join(",", [for m in ["a", "b", "c"] : "${local.address[m]}:7100"])
  fstab  = "${local.source} /locks holdfast tls=/etc/holdfast/tls,${var.protect ? "protect," : ""}_netdev 0 0"
}
