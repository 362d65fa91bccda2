//! Fuzz target for the configuration file. Any input must either be rejected with a reason or yield settings
//! that survive a round trip through TOML.

use super::sources::from_text;
use super::{LoadedConfig, resolve};

pub fn config(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let Some(loaded) = load(text) else { return };
    let mut again = load(&to_toml(&loaded)).expect("the effective settings form a valid file");
    // The effective settings hide the proxy's password.
    again.config.alarms.proxy = loaded.config.alarms.proxy.clone();
    assert_eq!(again.config, loaded.config, "{text:?}");
}

fn load(text: &str) -> Option<LoadedConfig> {
    match from_text("raftsman.toml", text).and_then(|file| resolve(vec![file])) {
        Ok(loaded) => Some(loaded),
        Err(error) => {
            assert!(!error.to_string().is_empty(), "rejected without a reason");
            None
        }
    }
}

/// Formats all settings as a TOML file.
fn to_toml(loaded: &LoadedConfig) -> String {
    let line = |setting: super::EffectiveSetting| format!("{} = {}\n", setting.key, setting.value);
    loaded.effective().into_iter().map(line).collect()
}
