//! The bytes of schedule sets and of tokens with several roles, from feature level 14. Once released, they must never change.

use std::fmt::Write as _;

use expect_test::expect_file;
use raftsman_domain::{Actor, Millis, Principal, Role, Scope, Timestamp, TokenId};

use crate::schema::audit::{AuditEvent, AuditRow, TokenAuditEvent};
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::job_set::{MemberExtension, SetMemberRow};
use crate::schema::row::Row;
use crate::schema::schedule_set::{ChangeScheduleSet, Declarer, MembershipChange, ScheduleRef};
use crate::schema::token::{NewToken, SetToken, TokenExtension, TokenRow};
use crate::tables::digest::Digest;
use crate::tests::helpers::round_trip;
use crate::{Command, Key};

#[test]
fn commands_and_rows_have_their_released_bytes() {
    let (mut commands, mut rows, mut text) = (Vec::new(), Vec::new(), String::new());
    add_token(&mut commands, &mut rows);
    add_schedule_set(&mut commands, &mut rows);
    for command in commands {
        assert_eq!(command.level(), 14);
        writeln!(text, "{:x}\n    {command:?}", round_trip(&command)).unwrap();
    }
    for row in rows {
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        let mut digest = Digest::new(0, 0);
        digest.add(&Key::Meta, Some(&row));
        writeln!(text, "{:x} {:x}\n    {row:?}", encode_row(&row), digest.finish()).unwrap();
    }
    expect_file!["../../testdata/golden_applications.txt"].assert_eq(&text);
}

fn add_token(commands: &mut Vec<Command>, rows: &mut Vec<Row>) {
    let id = TokenId::new("k").unwrap();
    let token = NewToken {
        name: "app".parse().unwrap(),
        role: Role::Submitter,
        scope: Scope::default(),
        hash: [7; 32],
        expires: None,
        by: "first".into(),
        extension: TokenExtension { other_roles: vec![Role::TaskTracker] },
    };
    let (name, roles) = (token.name.clone(), token.roles().collect());
    let created = TokenAuditEvent::CreatedWithRoles { name, roles, scope: Scope::default(), expires: None };
    commands.push(Command::SetToken(SetToken::Create(id.clone(), token.clone())));
    rows.push(Row::Token(Box::new(TokenRow { token, created: Timestamp::ZERO, used: None })));
    rows.push(audit(AuditEvent::Token(id, created)));
}

fn add_schedule_set(commands: &mut Vec<Command>, rows: &mut Vec<Row>) {
    let (job, prune_after) = ("4.0".parse().unwrap(), Millis::from_secs(600));
    let declarer = Declarer { set: "s".parse().unwrap(), prune_after };
    let seen =
        ScheduleRef { node_group: "g".parse().unwrap(), task_id: "t".parse().unwrap(), job, revision: 2 };
    for change in [
        MembershipChange::Join { prune_after },
        MembershipChange::Transfer(declarer.clone()),
        MembershipChange::Prune { undeclared_for: prune_after },
    ] {
        let (set, tasks) = (declarer.set.clone(), vec![(seen.node_group.clone(), seen.task_id.clone())]);
        rows.push(audit(AuditEvent::ScheduleSet { set: set.clone(), change: change.clone(), tasks }));
        commands.push(Command::ChangeScheduleSet(ChangeScheduleSet {
            set,
            change,
            jobs: vec![seen.clone()],
        }));
    }
    let extension = MemberExtension { declared_by: Some(declarer), ..MemberExtension::default() };
    rows.push(Row::SetMember(Box::new(SetMemberRow {
        set: None,
        job,
        revision: 2,
        definition: Some(9),
        extension,
    })));
}

fn audit(event: AuditEvent) -> Row {
    let (at, actor) = (Timestamp::ZERO, Actor { who: Principal::Owner, from: String::new() });
    Row::Audit(Box::new(AuditRow { at, actor, event, signed_by: String::new(), reason: String::new() }))
}
