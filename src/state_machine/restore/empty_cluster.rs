//! Prepares empty tables for a cluster that starts as a restored one does: outside the log, and with ids above all earlier ones.

use raftsman_domain::{Timestamp, TokenId};

use crate::StateMachine;
use crate::apply::{raise_level, set_token};
use crate::schema::command::RaiseLevel;
use crate::schema::level::NEWEST;
use crate::schema::token::{NewToken, SetToken};
use crate::tables::base_store::BaseError;

impl StateMachine {
    /// Raises empty tables to the newest feature level, and stores the first token.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn prepare_empty_cluster(
        &mut self,
        at: Timestamp,
        token: Option<(TokenId, NewToken)>,
    ) -> Result<(), BaseError> {
        self.apply_unlogged(at, |change| raise_level::apply(change, &RaiseLevel { to: NEWEST }))?;
        if let Some((id, token)) = token {
            self.apply_unlogged(at, |change| set_token::apply(change, &SetToken::Create(id, token)))?;
        }
        Ok(())
    }
}
