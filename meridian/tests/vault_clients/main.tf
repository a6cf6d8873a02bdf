# Stores the password of a database, as a job that logs in with its JWT.
terraform {
  required_providers {
    vault = { source = "registry.terraform.io/hashicorp/vault" }
  }
}

variable "password" {
  type = string
}

provider "vault" {
  auth_login_jwt {
    role = "shop"
  }
}

resource "vault_kv_secret_v2" "database" {
  namespace = "prod"
  mount     = "secret"
  name      = "terraform/db"
  data_json = jsonencode({ password = var.password, port = 5432 })
}

resource "vault_kv_secret_v2" "with_metadata" {
  namespace           = "prod"
  mount               = "secret"
  name                = "terraform/api"
  data_json           = jsonencode({ key = var.password })
  delete_all_versions = true
  custom_metadata {
    max_versions = 5
    data         = { team = "shop" }
  }
}

resource "vault_generic_secret" "generic" {
  namespace = "prod"
  path      = "secret/terraform/generic"
  data_json = jsonencode({ key = var.password })
}

resource "vault_kv_secret_v2" "shared" {
  mount     = "secret"
  name      = "terraform/shared"
  data_json = jsonencode({ key = var.password })
}

# It equals the shared value at first, and must not change with it.
resource "vault_kv_secret_v2" "explicit" {
  namespace = "prod"
  mount     = "secret"
  name      = vault_kv_secret_v2.shared.name
  options   = { cas = 1 }
  data_json = jsonencode({ key = "first" })
}

data "vault_kv_secret_v2" "database" {
  namespace  = "prod"
  mount      = "secret"
  name       = vault_kv_secret_v2.database.name
  depends_on = [vault_kv_secret_v2.database]
}

output "read" {
  value     = data.vault_kv_secret_v2.database.data_json
  sensitive = true
}
