//! Tests authentication, authorization, TLS and the audit log.

mod approvers;
mod audit;
mod browser_requests;
mod certificates;
mod emptied_node;
mod reverse_proxies;
mod roles;
mod scoped_doctor;
mod secret_params;
mod secret_payloads;
mod several_roles;
mod tls;
mod token_lifetime;
mod token_scope;
mod workflow_scope;
