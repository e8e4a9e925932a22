variable "name" {
  description = "Name of the cluster; what belongs to it is called so.  It can't be changed later."
  type        = string
  default     = "holdfast"
  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,19}$", var.name))
    error_message = "The name has up to 20 lower-case letters, digits and dashes, and begins with a letter."
  }
}

variable "clients" {
  description = "Who may use the locks: networks such as \"10.0.0.0/16\", and security groups."
  type        = list(string)
  validation {
    condition     = alltrue([for c in var.clients : startswith(c, "sg-") || can(cidrnetmask(c))])
    error_message = "Each client is a network such as \"10.0.0.0/16\", or a security group such as \"sg-0123456789abcdef0\"."
  }
  validation {
    condition     = alltrue([for c in var.clients : !endswith(c, "/0")])
    error_message = "The whole world is no client: name the networks that are to use the locks."
  }
}

variable "packages" {
  description = "Directory with the packages that ./packages has made."
  type        = string
  validation {
    condition     = length(fileset(var.packages, "holdfastd_*.deb")) == 1 && length(fileset(var.packages, "holdfast_*.deb")) == 1
    error_message = "There must be one package holdfast and one holdfastd in that directory: make them with packaging/terraform/aws/packages."
  }
  validation {
    condition     = length(fileset(var.packages, "depends/*.deb")) > 0
    error_message = "The packages that Holdfast depends on are missing in that directory, and the machines have no other source: run packaging/terraform/aws/packages."
  }
  validation {
    condition     = alltrue([for f in fileset(var.packages, "holdfastd_*.deb") : can(regex("~deb(12|13)_(amd64|arm64)\\.deb$", f))])
    error_message = "The packages are for no machine that this module knows: Debian 12 or 13 on amd64 or arm64."
  }
}

variable "certificates" {
  description = "Directory that `holdfast cert` has made, with node-1, node-2 and node-3 in it."
  type        = string
  validation {
    condition = alltrue([for id in values(var.nodes) : alltrue([
      for f in ["ca.crt", "tls.crt", "tls.key"] : fileexists("${var.certificates}/node-${id}/${f}")
    ])])
    error_message = "A certificate is missing: type 'holdfast cert ${var.certificates} ${join(" ", [for id in values(var.nodes) : "node/${id}"])}'."
  }
}

variable "nodes" {
  description = "The number of the node on each machine.  A cluster begins with 1, 2 and 3.  Who has lost its disk comes back under a number that was never used."
  type        = object({ a = number, b = number, c = number })
  default     = { a = 1, b = 2, c = 3 }
  validation {
    condition     = alltrue([for id in values(var.nodes) : id >= 1 && id == floor(id)]) && length(distinct(values(var.nodes))) == 3
    error_message = "Each node has a number of its own, from 1 upwards."
  }
}

variable "subnets" {
  description = "Three subnets in different zones that do not assign public IPv4 addresses.  If null, the module creates them in the default VPC.  Existing instances stay in their subnets."
  type        = list(string)
  default     = null
  validation {
    condition     = var.subnets == null ? true : length(var.subnets) == 3
    error_message = "There are three machines, so name three subnets: each in another zone."
  }
}

variable "endpoints" {
  description = "Make endpoints in the VPC, through which machines without a public address reach S3 and Systems Manager.  false: the subnets reach both already, by a NAT gateway or by endpoints."
  type        = bool
  default     = true
}

variable "protect" {
  description = "Add the mount option protect to the fstab output.  Only mounts of version 1 need it, because later ones protect by default."
  type        = bool
  default     = false
}

variable "instance_type" {
  description = "Type of the machines."
  type        = string
  default     = "t3.small"
}

variable "disk_gb" {
  description = "Size of the disk of each node.  It can grow, not shrink."
  type        = number
  default     = 10
  validation {
    condition     = var.disk_gb >= 4 && var.disk_gb <= 16384 && var.disk_gb == floor(var.disk_gb)
    error_message = "A disk has 4 to 16384 GB."
  }
}
