//! Strategies for API tokens and the command that manages them.

use proptest::collection::vec;
use proptest::prelude::*;
use raftsman_domain::{Role, Scope, TokenId};

use super::{group, identity, kind, text, timestamp};
use crate::schema::command::Command;
use crate::schema::token::{NewToken, SetToken};

pub(super) fn new_token() -> BoxedStrategy<NewToken> {
    let scope = (vec(group(), 0..3), vec(kind(), 0..3)).prop_map(|(groups, kinds)| Scope { groups, kinds });
    let rest = (any::<[u8; 32]>(), proptest::option::of(timestamp()), text());
    (identity(), prop::sample::select(Role::ALL.to_vec()), scope, rest)
        .prop_map(|(name, role, scope, (hash, expires, by))| NewToken {
            name,
            role,
            scope,
            hash,
            expires,
            by,
            extension: Default::default(),
        })
        .boxed()
}

pub(super) fn set_token() -> BoxedStrategy<Command> {
    let id = "[a-z]{1,3}".prop_map(|id| TokenId::new(id).expect("the token id is valid"));
    prop_oneof![
        (id.clone(), new_token()).prop_map(|(id, token)| SetToken::Create(id, token)),
        id.clone().prop_map(SetToken::Revoke),
        id.prop_map(SetToken::Used),
    ]
    .prop_map(Command::SetToken)
    .boxed()
}
