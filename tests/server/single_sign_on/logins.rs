//! Tests which logins are accepted, and the access that they give.

use raftsman_test_kit::wait;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{CONSOLE, Setup, whoami};
use crate::support::dynamic_client::DynamicClient;

#[track_caller]
fn assert_rejected(result: Result<DynamicClient, String>, expected: &str) {
    let Err(error) = result else { panic!("the login succeeded, but {expected:?} was expected") };
    assert!(error.contains(expected), "{error:?} lacks {expected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_id_tokens_are_rejected() {
    let setup = Setup::start(1, &[]).await;
    let now = jiff::Timestamp::now().as_second();
    for (claims, expected) in [
        (json!({ "iss": "https://other.example" }), "401 the issuer of the ID token"),
        (json!({ "iss": null }), "claim: iss"),
        (json!({ "aud": "other" }), "401 the audience of the ID token"),
        (json!({ "aud": null }), "claim: aud"),
        (json!({ "aud": ["raftsman", "other"] }), "another client"),
        (json!({ "azp": "other" }), "another client"),
        (json!({ "nonce": "other" }), "401 the nonce"),
        (json!({ "nonce": null }), "401 the nonce"),
        (json!({ "exp": now - 90 }), "401 the ID token has expired; synchronize the clocks"),
        (json!({ "exp": null }), "claim: exp"),
        (json!({ "nbf": now + 3600 }), "not valid yet"),
        (json!({ "iat": now + 3600 }), "in the future"),
        (json!({ "iat": null }), "lacks the claim"),
        (json!({ "sub": "" }), "lacks the claim"),
    ] {
        assert_rejected(setup.login(claims).await, expected);
    }
    for (header, signing_key, expected) in [
        (json!({ "alg": "none" }), 0, "not signed with a supported algorithm"),
        (json!({ "alg": "HS256" }), 0, "not signed with a supported algorithm"),
        (json!({ "alg": "RS256" }), 0, "matches none of the provider's keys"),
        (json!({ "kid": "0" }), 1, "matches none of the provider's keys"),
        (json!({ "kid": null }), 1, "matches none of the provider's keys"),
        // This key is published for encryption.
        (Value::Null, 9, "matches none of the provider's keys"),
    ] {
        setup.provider.behaviour().header = header;
        setup.provider.behaviour().signing_key = signing_key;
        assert_rejected(setup.login(Value::Null).await, expected);
    }
    assert_eq!(setup.sessions().await, [Value::Null; 0]);

    setup.provider.behaviour().signing_key = 0;
    let unusual =
        json!({ "aud": ["raftsman", "other"], "azp": "raftsman", "iat": now + 30, "nbf": now + 30 });
    assert_eq!(whoami(&setup.login(unusual).await.unwrap()).await, "ops-user ADMIN");
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn callback_works_once_and_only_in_the_browser_that_began_the_login() {
    let setup = Setup::start(1, &[]).await;
    let (mut own, mut other) = (setup.browser(0), setup.browser(0));
    let (callback, others) = (own.authorize("").await.unwrap(), other.authorize("").await.unwrap());
    let (code, other_code) = (callback.split_once('&').unwrap().0, others.split_once('&').unwrap().0);
    for (mut browser, url, expected) in [
        (setup.browser(0), callback.clone(), "the state of this login is unknown"),
        (other.clone(), callback.clone(), "the state of this login is unknown"),
        (own.clone(), format!("{callback}x"), "the state of this login is unknown"),
        (own.clone(), code.to_owned(), "the state of this login is unknown"),
        (own.clone(), callback.replace(code, other_code), "invalid_grant"),
        (own.clone(), format!("{callback}&iss=https://other.example"), "comes from the issuer"),
        (own.clone(), format!("{callback}&error=access_denied"), "ended the login with \"access_denied\""),
    ] {
        let page = browser.get(&url).await;
        assert!(page.status == 401 && page.text.contains(expected), "{url}: {page:?}");
    }
    let mut copy = own.clone();
    let page = own.get(&callback).await;
    assert!(page.set_cookies[0].ends_with("; Max-Age=28800; HttpOnly; SameSite=Strict; Secure"), "{page:?}");
    assert_eq!(own.cookies.keys().collect::<Vec<_>>(), ["raftsman-token"]);
    assert_eq!([own.get(&callback).await.status, copy.get(&callback).await.status], [401, 401]);
    assert_eq!(setup.sessions().await.len(), 1);
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_returns_only_to_a_page_of_the_console() {
    let setup = Setup::start(1, &[]).await;
    let mut browser = setup.browser(0);
    for foreign in ["https://other.example/", "//other.example", "/%5Cother.example", "/../admin"] {
        let page = browser.login(&format!("?return_to={foreign}")).await;
        assert!(page.status == 400 && page.set_cookies.is_empty(), "{foreign}: {page:?}");
    }
    let page = browser.login("?console=https://other.example/").await;
    assert_eq!(page.location, format!("{CONSOLE}/"));

    let mut tabs = setup.browser(0);
    let first = tabs.authorize("?return_to=/jobs%3Fq%3Da%2526b").await.unwrap();
    let second = tabs.authorize(&format!("?return_to=/{}", "x".repeat(5000))).await.unwrap();
    assert_eq!(tabs.get(&first).await.location, format!("{CONSOLE}/jobs?q=a%26b"));
    assert_eq!(tabs.get(&second).await.location, format!("{CONSOLE}/"));

    let mut abandoned = setup.browser(0);
    for _ in 0..20 {
        abandoned.get(&format!("/sso/login?return_to=/{}", "x".repeat(760))).await;
    }
    assert!(abandoned.cookies.keys().all(|name| name.starts_with("__Host-")), "{:?}", abandoned.cookies);
    assert!(abandoned.cookies.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() < 5000);
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_client_secret_rotate_without_a_restart() {
    let setup = Setup::start(1, &[]).await;
    setup.provider.behaviour().discovery =
        json!({ "token_endpoint_auth_methods_supported": ["client_secret_post"] });
    for (signing_key, published, is_accepted) in
        [(0, vec![0], true), (1, vec![0, 1], true), (2, vec![2], true), (1, vec![2], false)]
    {
        setup.provider.behaviour().signing_key = signing_key;
        setup.provider.behaviour().published_keys = published;
        assert_eq!(setup.login(Value::Null).await.is_ok(), is_accepted, "key {signing_key}");
    }
    std::fs::write(&setup.secret_file, "outdated").unwrap();
    assert_rejected(setup.login(Value::Null).await, "502 the provider rejected the client");
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claims_determine_the_name_and_the_access() {
    let setup = Setup::start(1, &[]).await;
    let many: Vec<String> =
        (0..2000).map(|number| format!("group-{number}")).chain(["staff".into()]).collect();
    let email = |is_verified| json!({ "groups": [], "preferred_username": null, "email": "Lead@example.com", "email_verified": is_verified });
    for (claims, expected) in [
        (json!({ "groups": ["trade", "staff"] }), "ops-user OPERATOR trade"),
        (json!({ "groups": "staff", "preferred_username": null, "name": "值班 <b>" }), "值班 <b> VIEWER"),
        (json!({ "groups": many, "preferred_username": null }), "id-1 VIEWER"),
        (email(true), "Lead@example.com OPERATOR"),
    ] {
        assert_eq!(whoami(&setup.login(claims).await.unwrap()).await, expected);
    }
    for (claims, expected) in [
        (
            email(false),
            "403 id-1 has no access to this cluster: the login reported no groups, and there is no verified email",
        ),
        (json!({ "groups": [], "preferred_username": "lead@example.com" }), "the login reported no groups"),
        (
            json!({ "groups": ["Admins"] }),
            "mapped to the groups [\"Admins\"], and there is no verified email address. Ask the platform team for access.",
        ),
        (json!({ "groups": null, "_claim_names": { "groups": "src1" } }), "there are too many"),
    ] {
        assert_rejected(setup.login(claims).await, expected);
    }

    setup.provider.behaviour().user_info =
        json!({ "sub": "id-1", "groups": ["staff"], "preferred_username": "x" });
    assert_eq!(whoami(&setup.login(json!({ "groups": null })).await.unwrap()).await, "ops-user VIEWER");
    setup.provider.behaviour().user_info =
        json!({ "sub": "id-1", "email": "lead@example.com", "email_verified": true });
    assert_eq!(
        whoami(&setup.login(json!({ "groups": ["staff"] })).await.unwrap()).await,
        "ops-user OPERATOR"
    );
    setup.provider.behaviour().user_info = json!({ "sub": "id-2", "groups": ["admins"] });
    assert_rejected(setup.login(json!({ "groups": null })).await, "UserInfo describes another person");

    setup.provider.behaviour().user_info = Value::Null;
    setup.provider.behaviour().claims = json!({ "groups": ["trade", "staff"] });
    for (preferred, expected) in [("viewer", "ops-user VIEWER"), ("admin", "ops-user OPERATOR trade")] {
        let mut browser = setup.browser(0);
        browser.cookies.insert("raftsman-role".into(), preferred.into());
        browser.login("").await;
        assert_eq!(
            whoami(&DynamicClient::new(&setup.cluster, 0, &browser.cookies["raftsman-token"])).await,
            expected
        );
    }
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn longest_message_fits_in_a_proxy_buffer_and_still_names_the_contact() {
    let setup = Setup::start(1, &[]).await;
    setup.provider.behaviour().claims = json!({ "groups": vec!["😀".repeat(200); 50] });
    let mut browser = setup.browser(0);
    let callback = browser.authorize("?return_to=/jobs").await.unwrap();
    let page = browser.send(Method::GET, &callback, |get| get.header("accept", "text/html")).await;
    assert_eq!((page.status, page.location.as_str()), (303, "../jobs"));
    assert!(page.set_cookies.concat().len() < 2500, "{page:?}");
    assert!(browser.get("/sso/options").await.text.contains("email address. Ask the platform team"));
    assert!(browser.get("/sso/options").await.text.contains("\"problem\":null"), "the problem is shown once");
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_and_sessions_work_while_the_provider_is_down() {
    let setup = Setup::start(1, &[]).await;
    setup.provider.behaviour().is_down = true;
    assert_rejected(
        setup.login(Value::Null).await,
        "503 Service Unavailable instead of a discovery document",
    );
    assert_eq!(whoami(&setup.admin).await, "first ADMIN");
    setup.provider.behaviour().is_down = false;
    let person =
        wait::until_async("logins to work again", async || setup.login(Value::Null).await.ok()).await;

    let mut browser = setup.browser(0);
    let wrong_code = browser.authorize("").await.unwrap().replace("code-", "wrong-");
    let mut statuses = Vec::new();
    for _ in 0..11 {
        statuses.push(browser.clone().get(&wrong_code).await.status);
    }
    assert_eq!(statuses[9..], [401, 429]);
    setup.provider.behaviour().is_down = true;
    assert_eq!(whoami(&person).await, "ops-user ADMIN");
    assert_eq!(
        browser.send(Method::POST, "/login", |post| post.body(setup.admin.token.clone())).await.status,
        204
    );
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_must_name_its_issuer_if_the_provider_announces_that() {
    let setup = Setup::start(1, &[]).await;
    setup.provider.behaviour().discovery = json!({ "authorization_response_iss_parameter_supported": true });
    assert_rejected(setup.login(Value::Null).await, "401 the response lacks the issuer");
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_info_outage_fails_the_logins_whose_role_depends_on_it() {
    let setup = Setup::start(1, &[]).await;
    for status in [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE] {
        setup.provider.behaviour().user_info_outage = Some(status);
        for groups in [Value::Null, json!(["staff"])] {
            assert_rejected(setup.login(json!({ "groups": groups })).await, "502 the identity provider");
        }
        assert_eq!(whoami(&setup.login(Value::Null).await.unwrap()).await, "ops-user ADMIN");
    }
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_may_be_restricted_to_one_of_the_listed_methods() {
    let setup = Setup::start(1, &[]).await;
    setup.provider.behaviour().discovery =
        json!({ "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"] });
    assert_eq!(whoami(&setup.login(Value::Null).await.unwrap()).await, "ops-user ADMIN");
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn person_cannot_silence_or_pause_under_another_name() {
    let setup = Setup::start(1, &[]).await;
    let person = setup.login(Value::Null).await.unwrap();
    for (client, expected) in [(&person, "ops-user"), (&setup.admin, "ann")] {
        client.ok("SilenceAlarm", json!({ "rule": "no_leader", "span": "3600s", "by": "ann" })).await;
        assert_eq!(client.ok("ListAlarms", json!({})).await["silences"][0]["by"], expected);
        let paused = client.ok("PauseGroup", json!({ "node_group": expected, "by": "ann" })).await;
        assert_eq!(paused["hold"]["by"], expected);
    }
    setup.cluster.stop().await;
}
