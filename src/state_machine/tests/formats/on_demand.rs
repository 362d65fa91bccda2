//! The bytes and the digest of an on-demand job. Once released, they must never change.

use expect_test::expect;

use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::level::{COMPOSITION, WORKFLOWS};
use crate::tests::helpers::plain_job;
use crate::{Key, ReadRows};

#[test]
fn on_demand_job_has_its_released_bytes() {
    let mut it = Fixture::with_tracker_at(WORKFLOWS);
    it.raise_level(COMPOSITION);
    let job = it.submit(plain_job("deploy").into_on_demand()).job;
    let hex = |key: Key| {
        let row = it.machine.tables().get(&key).unwrap().unwrap();
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        format!("{:x}\n", encode_row(&row))
    };
    expect![[r#"
        ff030000001e01000301670000000400000001fc40420f00fc40420f0000000001fc40420f00066465706c6f7905747261646505706c61696e186170706c69636174696f6e2f6f637465742d73747265616d00c803fd00506ba0490000000001fd00a38bcc77e600000000fb307500000100fb60ea0000000000000000
        ff03000000140100070125000000000000000574726164650101fd00a38bcc77e60000fd00506ba04900000000fc40420f000000000000
    "#]].assert_eq(&[Key::Job(job), Key::Periodic(job)].map(hex).concat());
    expect!["a7ea97921fd2528f"].assert_eq(&format!("{:x}", it.machine.digest()));
}
