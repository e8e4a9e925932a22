output "subscription" {
  value = data.azurerm_client_config.current.subscription_id
}

output "resource_group" {
  value = azurerm_resource_group.holdfast.name
}

output "cluster" {
  value = azurerm_kubernetes_cluster.holdfast.name
}

output "registry" {
  value = azurerm_container_registry.holdfast.login_server
}

output "vault" {
  description = "The Key Vault with the certificates."
  value       = azurerm_key_vault.certificates.name
}

output "gateway_client_id" {
  description = "Audience of the access tokens that gateways take."
  value       = local.gateway_client_id
}

output "kustomization" {
  description = "What Kubernetes is told of these resources.  `deploy` puts the VERSION in, and writes it to site/kustomization.yaml."
  sensitive   = true # With the key for sending spans.
  value = templatefile("${path.module}/kustomization.yaml.tftpl", {
    registry               = azurerm_container_registry.holdfast.login_server
    disks                  = azurerm_resource_group.disks.name
    vault                  = azurerm_key_vault.certificates.name
    tenant                 = data.azurerm_client_config.current.tenant_id
    certificates_client_id = azurerm_user_assigned_identity.certificates.client_id
    gateway_client_id      = local.gateway_client_id
    trace_ratio            = var.trace_ratio
    protect                = var.protect
    connection_string      = azurerm_application_insights.holdfast.connection_string
  })
}
