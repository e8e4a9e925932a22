# Without an account: the provider is mocked, and nothing is asked of anybody.

mock_provider "aws" {
  override_during = plan
  mock_data "aws_region" {
    defaults = { region = "eu-central-1" }
  }
  mock_data "aws_availability_zones" {
    defaults = { names = ["eu-central-1a", "eu-central-1b", "eu-central-1c"] }
  }
  mock_data "aws_subnet" {
    defaults = { vpc_id = "vpc-1", map_public_ip_on_launch = false }
  }
  mock_data "aws_vpc" {
    defaults = { cidr_block = "172.31.0.0/16", enable_dns_support = true, enable_dns_hostnames = true }
  }
  mock_data "aws_ec2_instance_type" {
    defaults = { hypervisor = "nitro", supported_architectures = ["i386", "x86_64"] }
  }
  mock_data "aws_route_tables" {
    defaults = { ids = ["rtb-1"] }
  }
}

override_resource {
  target          = aws_network_interface.machine["a"]
  override_during = plan
  values          = { id = "eni-a", private_ip = "10.0.1.7" }
}
override_resource {
  target          = aws_ebs_volume.data["1"]
  override_during = plan
  values          = { id = "vol-1" }
}
override_resource {
  target          = aws_ssm_parameter.certificate["1"]
  override_during = plan
  values          = { arn = "arn:aws:ssm:eu-central-1:1:parameter/holdfast/node-1" }
}
override_resource {
  target          = aws_network_interface.machine["b"]
  override_during = plan
  values          = { id = "eni-b", private_ip = "10.0.2.7" }
}
override_resource {
  target          = aws_ebs_volume.data["2"]
  override_during = plan
  values          = { id = "vol-2" }
}
override_resource {
  target          = aws_ssm_parameter.certificate["2"]
  override_during = plan
  values          = { arn = "arn:aws:ssm:eu-central-1:1:parameter/holdfast/node-2" }
}
override_resource {
  target          = aws_network_interface.machine["c"]
  override_during = plan
  values          = { id = "eni-c", private_ip = "10.0.3.7" }
}
override_resource {
  target          = aws_ebs_volume.data["3"]
  override_during = plan
  values          = { id = "vol-3" }
}
override_resource {
  target          = aws_ssm_parameter.certificate["3"]
  override_during = plan
  values          = { arn = "arn:aws:ssm:eu-central-1:1:parameter/holdfast/node-3" }
}
override_resource {
  target          = aws_subnet.machine["a"]
  override_during = plan
  values          = { id = "subnet-a" }
}
override_resource {
  target          = aws_subnet.machine["b"]
  override_during = plan
  values          = { id = "subnet-b" }
}
override_resource {
  target          = aws_subnet.machine["c"]
  override_during = plan
  values          = { id = "subnet-c" }
}
override_resource {
  target          = aws_s3_bucket.packages
  override_during = plan
  values          = { id = "holdfast-packages-1", arn = "arn:aws:s3:::holdfast-packages-1" }
}

variables {
  clients      = ["172.31.0.0/16"]
  packages     = "tests/files/packages"
  certificates = "tests/files/certs"
}


# --- What is made.

run "three_machines_in_three_zones" {
  command = plan
  assert {
    condition     = [for m in ["a", "b", "c"] : output.machines[m].zone] == ["eu-central-1a", "eu-central-1b", "eu-central-1c"]
    error_message = "The machines are not in three zones."
  }
  assert {
    condition     = output.source == "10.0.1.7:7100,10.0.2.7:7100,10.0.3.7:7100"
    error_message = "The source for mounts is ${output.source}."
  }
  assert {
    condition     = alltrue([for id, v in aws_ebs_volume.data : v.encrypted && v.availability_zone == "eu-central-1${ { 1 = "a", 2 = "b", 3 = "c" }[id]}"])
    error_message = "Each node has an encrypted disk in its own zone."
  }
  assert {
    condition     = alltrue([for m, i in aws_instance.machine : one(i.primary_network_interface).network_interface_id == "eni-${m}"])
    error_message = "A machine has another address than that of its own interface."
  }
  assert {
    condition = alltrue([for i in aws_instance.machine :
      one(i.metadata_options).http_tokens == "required" && one(i.root_block_device).encrypted && i.disable_api_termination
    ])
    error_message = "A machine asks for no token, or its disk is not encrypted, or it can be terminated by mistake."
  }
  assert {
    condition     = alltrue([for i in aws_instance.machine : i.force_destroy == true])
    error_message = "Termination protection would make terraform apply -replace and terraform destroy fail."
  }

  # Each machine reads its own certificate alone.
  assert {
    condition = alltrue([for id, p in aws_iam_role_policy.machine :
      [for s in jsondecode(p.policy).Statement : s.Resource if contains(flatten([s.Action]), "ssm:GetParameter")] ==
      ["arn:aws:ssm:eu-central-1:1:parameter/holdfast/node-${id}"]
    ])
    error_message = "A machine can read another certificate than its own."
  }
  assert {
    condition = alltrue([for p in aws_iam_role_policy.machine : alltrue([
      for action in flatten([for s in jsondecode(p.policy).Statement : s.Action if s.Resource == "*"]) :
      action == "ssm:UpdateInstanceInformation" || startswith(action, "ssmmessages:")
    ])])
    error_message = "A machine may do more than be reached by Session Manager."
  }
}

run "no_public_addresses_in_the_default_vpc" {
  command = plan
  assert {
    condition     = alltrue([for m, nic in aws_network_interface.machine : nic.subnet_id == aws_subnet.machine[m].id && aws_subnet.machine[m].map_public_ip_on_launch == false])
    error_message = "A network interface is in a subnet that assigns public addresses."
  }
  assert {
    condition     = [for s in aws_subnet.machine : s.cidr_block] == ["172.31.255.208/28", "172.31.255.224/28", "172.31.255.240/28"]
    error_message = "The subnets do not have the address range that README.md documents."
  }
}

run "who_may_come" {
  command = plan
  variables {
    clients   = ["10.1.0.0/16", "sg-0123"]
    endpoints = false # The subnets have a way out.
  }
  assert {
    condition     = length(aws_vpc_endpoint.s3) + length(aws_vpc_endpoint.systems_manager) == 0
    error_message = "There are endpoints that nobody needs."
  }
  assert {
    condition = jsonencode([for r in aws_vpc_security_group_ingress_rule.clients : [r.cidr_ipv4, r.referenced_security_group_id, r.from_port, r.to_port]]) == jsonencode([
      ["10.1.0.0/16", null, 7100, 7100],
      [null, "sg-0123", 7100, 7100],
    ])
    error_message = "Clients are let in otherwise than they were named."
  }
  assert {
    condition     = alltrue([for r in aws_vpc_security_group_ingress_rule.nodes : r.cidr_ipv4 == null])
    error_message = "Others than nodes reach the ports of nodes."
  }
}

run "a_node_with_a_new_number_waits_to_be_taken_in" {
  command = plan
  variables {
    nodes = { a = 1, b = 2, c = 4 }
  }
  override_resource {
    target          = aws_ebs_volume.data["4"]
    override_during = plan
    values          = { id = "vol-4" }
  }
  assert {
    condition = [for f in yamldecode(module.machine["c"].user_data).write_files : f.content if f.path == "/etc/holdfast/node.conf"] == [<<-EOT
      id 4
      tls /etc/holdfast/tls
      join
      member 4=10.0.3.7:7000,10.0.3.7:7100
    EOT
    ]
    error_message = "Node 4 would found a cluster."
  }
  assert {
    condition = [for f in yamldecode(module.machine["a"].user_data).write_files : f.content if f.path == "/etc/holdfast/node.conf"] == [<<-EOT
      id 1
      tls /etc/holdfast/tls
      member 1=10.0.1.7:7000,10.0.1.7:7100
      member 2=10.0.2.7:7000,10.0.2.7:7100
      member 4=10.0.3.7:7000,10.0.3.7:7100
    EOT
    ]
    error_message = "Node 1 does not know the others."
  }
}

# --- What is refused.

run "a_lost_disk" {
  command = plan
  override_resource {
    target          = terraform_data.first_disk["3"]
    override_during = plan
    values          = { output = "vol-before" }
  }
  expect_failures = [aws_volume_attachment.data["c"]]
}

run "two_machines_in_one_zone" {
  command = plan
  override_data {
    target = data.aws_availability_zones.available
    values = { names = ["eu-central-1a", "eu-central-1b", "eu-central-1a"] }
  }
  expect_failures = [aws_security_group.nodes]
}

run "a_subnet_that_assigns_public_addresses" {
  command = plan
  variables {
    subnets = ["subnet-1", "subnet-2", "subnet-3"]
  }
  override_data {
    target = data.aws_subnet.machine["b"]
    values = { vpc_id = "vpc-1", map_public_ip_on_launch = true }
  }
  expect_failures = [data.aws_subnet.machine["b"]]
}

run "machines_that_the_packages_are_not_for" {
  command = plan
  override_data {
    target = data.aws_ec2_instance_type.machine
    values = { hypervisor = "nitro", supported_architectures = ["arm64"] }
  }
  expect_failures = [aws_instance.machine["a"], aws_instance.machine["b"], aws_instance.machine["c"]]
}

run "fstab_omits_protect_by_default" {
  command = plan
  assert {
    condition     = endswith(output.fstab, " tls=/etc/holdfast/tls,_netdev 0 0")
    error_message = "The fstab line is ${output.fstab}."
  }
}

run "protect_is_added_to_fstab" {
  command = plan
  variables {
    protect = true
  }
  assert {
    condition     = endswith(output.fstab, " tls=/etc/holdfast/tls,protect,_netdev 0 0")
    error_message = "The fstab line is ${output.fstab}."
  }
}

run "bad_input" {
  command = plan
  variables {
    name     = "Holdfast!"
    clients  = ["0.0.0.0/0"]
    nodes    = { a = 1, b = 2, c = 2 }
    subnets  = ["subnet-a"]
    disk_gb  = 1
    packages = "tests/files/certs"
  }
  expect_failures = [var.name, var.clients, var.nodes, var.subnets, var.disk_gb, var.packages]
}

run "no_certificates" {
  command = plan
  variables {
    certificates = "tests/files/packages"
  }
  expect_failures = [var.certificates]
}
