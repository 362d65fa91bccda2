//! Maps a person and their groups to roles and node groups. Pure.

use std::str::FromStr;

use raftsman_domain::{Identity, NodeGroup, Role, Scope};

/// The roles that a person can have. Each includes the rights of those after it.
const ROLES: [Role; 4] = [Role::Admin, Role::Operator, Role::Submitter, Role::Viewer];
const USER_PREFIX: &str = "user:";
/// The length of an [`Identity`].
const NAME_CHARS_MAX: usize = 64;

/// A person whom the provider or the proxy has authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Person {
    /// The name in the audit log and in job histories.
    pub name: Identity,
    /// The provider's permanent id for the person, or the value of the proxy's header.
    pub subject: String,
    /// An address that the provider has verified.
    pub email: Option<String>,
    pub groups: Vec<String>,
}

/// Makes any text a valid name.
pub fn to_name(text: &str) -> Identity {
    let printable = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c });
    let name: String = printable.take(NAME_CHARS_MAX).collect();
    Identity::new(name).or_else(|_| Identity::new("unnamed")).expect("the substitute is a valid name")
}

/// A role and the node groups for which it applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) role: Role,
    pub(crate) scope: Scope,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleMap(pub Vec<RoleRule>);

/// One entry of `sso.roles`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleRule {
    who: Selector,
    role: Role,
    /// Empty means all.
    node_groups: Vec<NodeGroup>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Selector {
    Group(String),
    User(String),
}

impl RoleMap {
    /// Whether a person's email address can affect their role.
    pub fn names_emails(&self) -> bool {
        self.0.iter().any(|rule| matches!(&rule.who, Selector::User(user) if user.contains('@')))
    }

    /// Whether any rule selects people by group.
    pub fn names_groups(&self) -> bool {
        self.0.iter().any(|rule| rule.group().is_some())
    }

    /// Returns the grants among which the person can choose, the highest role first. A lower role is included only if
    /// it covers more node groups. Grants are never mixed: an operator of one node group who may view all of them
    /// must not become an operator of all.
    pub(crate) fn grants(&self, person: &Person) -> Vec<Grant> {
        let matching: Vec<&RoleRule> = self.0.iter().filter(|rule| rule.who.matches(person)).collect();
        let mut grants: Vec<Grant> = Vec::new();
        for role in ROLES {
            let scopes = matching.iter().filter(|rule| rule.role == role).map(|rule| &rule.node_groups);
            let higher = grants.last().map(|grant| &grant.scope.groups);
            let Some(groups) = scopes.chain(higher).cloned().reduce(union) else { continue };
            if higher != Some(&groups) {
                grants.push(Grant { role, scope: Scope { groups, kinds: Vec::new() } });
            }
        }
        grants
    }
}

/// The result is sorted. An empty list stands for all node groups.
fn union(one: Vec<NodeGroup>, other: Vec<NodeGroup>) -> Vec<NodeGroup> {
    if one.is_empty() || other.is_empty() {
        return Vec::new();
    }
    let mut all = [one, other].concat();
    all.sort();
    all.dedup();
    all
}

impl RoleRule {
    /// Returns the group to which the rule applies, unless it applies to one person.
    pub(crate) fn group(&self) -> Option<&str> {
        match &self.who {
            Selector::Group(group) => Some(group),
            Selector::User(_) => None,
        }
    }
}

impl Selector {
    fn matches(&self, person: &Person) -> bool {
        match self {
            Selector::Group(group) => person.groups.contains(group),
            Selector::User(user) => {
                *user == person.subject
                    || person.email.as_ref().is_some_and(|email| email.eq_ignore_ascii_case(user))
            }
        }
    }
}

impl FromStr for RoleRule {
    type Err = String;

    /// The last `=` is the separator, because LDAP group names contain that character.
    fn from_str(text: &str) -> Result<RoleRule, String> {
        let invalid = |expected: &str| format!("has {text:?}; expected {expected}");
        let syntax = || invalid("GROUP=ROLE, GROUP=ROLE:NODE_GROUP+NODE_GROUP or user:EMAIL=ROLE");
        let (who, grant) = text.rsplit_once('=').ok_or_else(syntax)?;
        let who = match who.trim().strip_prefix(USER_PREFIX) {
            Some(user) => Selector::User(user.trim().to_owned()),
            None => Selector::Group(who.trim().to_owned()),
        };
        let (Selector::User(name) | Selector::Group(name)) = &who;
        if name.is_empty() {
            return Err(syntax());
        }
        if name.contains('*') {
            return Err(invalid("the full name of a group or user, because wildcards are not supported"));
        }
        let (role, groups) =
            grant.split_once(':').map_or((grant, None), |(role, groups)| (role, Some(groups)));
        let role = ROLES.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(role.trim()));
        let role = role.ok_or_else(|| invalid("the role admin, operator, submitter or viewer"))?;
        if groups.is_some_and(|groups| groups.contains([',', '*'])) {
            return Err(invalid("full names of node groups, separated by `+`"));
        }
        let groups = groups.into_iter().flat_map(|groups| groups.split('+'));
        let groups: Result<Vec<NodeGroup>, _> = groups.map(|group| NodeGroup::new(group.trim())).collect();
        let groups = groups.map_err(|error| format!("has {text:?}, whose node group {}", error.problem))?;
        Ok(RoleRule { who, role, node_groups: union(groups.clone(), groups) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grants(groups: &str, email: Option<&str>) -> String {
        let rules = [
            "admins=admin",
            "trade=operator:trade",
            "billing = Operator : billing + trade",
            "shop=submitter:shop",
            "staff=viewer",
            "cn=ops,dc=example=operator",
            "user:root@example.com=admin",
            "user:id-7=viewer:shop",
        ];
        let map = RoleMap(rules.map(|rule| rule.parse().unwrap()).into());
        let (subject, groups) = groups.split_once('|').unwrap_or(("id-1", groups));
        let groups = groups.split_whitespace().map(str::to_owned).collect();
        let (name, email) = (to_name("root@example.com"), email.map(str::to_owned));
        let grants = map.grants(&Person { name, subject: subject.into(), email, groups });
        grants
            .iter()
            .map(|grant| format!("{}{:?}", grant.role, grant.scope.groups))
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn a_role_never_applies_to_the_node_groups_of_a_lower_role() {
        for (groups, expected) in [
            ("", ""),
            ("Admins user:root@example.com id-7", ""),
            ("admins trade staff", "admin[]"),
            ("trade billing", "operator[billing, trade]"),
            ("trade staff", "operator[trade] viewer[]"),
            ("trade shop staff", "operator[trade] submitter[shop, trade] viewer[]"),
            ("trade cn=ops,dc=example", "operator[]"),
            ("id-7|", "viewer[shop]"),
            ("id-7|shop", "submitter[shop]"),
        ] {
            assert_eq!(grants(groups, None), expected, "{groups}");
        }
        assert_eq!(grants("", Some("Root@Example.com")), "admin[]");
    }

    #[test]
    fn ambiguous_rules_are_rejected() {
        for rule in [
            "ops",
            "=admin",
            "user:=admin",
            "*=viewer",
            "a=tasktracker",
            "a=",
            "a=admin:",
            "a=viewer:b+",
            "a=viewer:b,c",
        ] {
            assert!(rule.parse::<RoleRule>().is_err(), "{rule}");
        }
    }

    #[test]
    fn any_text_becomes_a_name() {
        assert_eq!(to_name(" a\nb ").as_str(), "a b");
        assert_eq!(to_name(&"名".repeat(99)).as_str(), "名".repeat(64));
        assert_eq!(to_name(" ").as_str(), "unnamed");
    }
}
