variable "name" {
  description = "What the resources are called, and the cluster in alerts."
  type        = string
  default     = "holdfast"
  validation {
    condition     = can(regex("^[a-z][a-z0-9]{1,13}$", var.name))
    error_message = "The name must be 2 to 14 lower-case letters and digits, the first a letter: names of Azure's registries and vaults allow no more."
  }
}

variable "location" {
  description = "A region with three zones."
  type        = string
  default     = "westeurope"
}

variable "zones" {
  description = "Each has one node of Holdfast."
  type        = set(string)
  default     = ["1", "2", "3"]
  validation {
    condition     = length(var.zones) == 3
    error_message = "Name three zones: the cluster stands as long as two of them do."
  }
}

variable "machine" {
  description = "Size of the machines.  It must support Premium SSD v2, and encryption of virtual networks."
  type        = string
  default     = "Standard_D2ds_v5"
}

variable "machines_per_zone" {
  description = "The most machines for pods in each zone.  Their number follows the load."
  type        = number
  default     = 5
  validation {
    condition     = var.machines_per_zone >= 2
    error_message = "Each zone needs room for two machines: one is replaced by another when it is upgraded."
  }
}

variable "kubernetes_version" {
  description = "The minor version of Kubernetes, such as 1.34, of which Azure installs the newest patch; null: the one that Azure recommends when the cluster is made."
  type        = string
  default     = null
  validation {
    condition     = var.kubernetes_version == null || can(regex("^1\\.[0-9]+$", var.kubernetes_version))
    error_message = "Name a minor version, such as 1.34: patches come by themselves."
  }
}

variable "network" {
  description = "Addresses of the virtual network, at least a /24.  10.244.0.0/16 and 10.245.0.0/16 are those of pods and services."
  type        = string
  default     = "10.42.0.0/16"
  validation {
    condition     = can(cidrhost(var.network, 0)) && try(tonumber(split("/", var.network)[1]) <= 24, false)
    error_message = "The network must be like 10.42.0.0/16, and a /24 or larger."
  }
}

variable "admin_addresses" {
  description = "Public addresses (as 203.0.113.0/24) from which the cluster and its certificates are administered.  Empty: from everywhere, by whoever Entra ID lets in."
  type        = set(string)
  default     = []
}

variable "maintenance" {
  description = "When Azure may upgrade Kubernetes and the machines, by UTC."
  type        = object({ day = string, time = string, hours = number })
  default     = { day = "Sunday", time = "02:00", hours = 8 }
  validation {
    condition     = var.maintenance.hours >= 4 && var.maintenance.hours <= 24
    error_message = "Azure wants from 4 to 24 hours."
  }
}

variable "alert_emails" {
  description = "Who is told of alerts."
  type        = set(string)
  default     = []
}

variable "manual" {
  description = "Where your people read Holdfast's manual, as https://git.example.com/holdfast/: alerts link to it."
  type        = string
  default     = ""
}

variable "trace_ratio" {
  description = "The share of the requests without a trace of their own that are recorded."
  type        = number
  default     = 0.01
  validation {
    condition     = var.trace_ratio >= 0 && var.trace_ratio <= 1
    error_message = "The share must be from 0 to 1."
  }
}

variable "protect" {
  description = "Add the mount option protect.  Only mounts of version 1 need it, because later ones protect by default."
  type        = bool
  default     = false
}

variable "gateway_client_id" {
  description = "Client id of the app registration for which gateways take access tokens (holdfast-gateway(8), Entra ID).  null: one is made, which needs the right to register applications."
  type        = string
  default     = null
}
