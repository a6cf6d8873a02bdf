// Generated from the schema; do not edit. To update: UPDATE_GOLDENFILES=1 cargo test --workspace --lib stored_code
impl HasRevision for crate::v1::ChangeTenantResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::CreateTenantResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::DeleteTenantResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::KeyHistoryResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::ListKeysResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::RestoreKeysResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::RestoreTenantResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::SearchKeysResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
impl HasRevision for crate::v1::SwapTenantsResponse {
                    fn revision(&self) -> i64 { self.revision }
                }
