//! An HTTP batch writes if and only if its response says so, also after a stall and near the memory limit.

use super::stage::Stage;
use gtstore_protocol::http::Response;
use gtstore_protocol::limits::HTTP_BODY_BYTES_MAX;
use serde_json::Value;

/// A batch that writes the key `own`, and reads the key `large` four times.
fn batch() -> String {
    let reads = r#",{"op":"get","key":"large"}"#.repeat(4);
    format!(r#"{{"operations":[{{"op":"put","key":"own","value":"v"}}{reads}]}}"#)
}

fn json(response: &Response) -> Value {
    serde_json::from_slice(&response.body).unwrap()
}

#[test]
fn a_batch_that_has_waited_through_a_stall_is_refused_and_writes_nothing() {
    let mut stage = Stage::new(1);
    stage.cluster.pause(1);
    let client = stage.send_http(1, "POST /v1/batch", &batch());
    stage.pass(1000);
    stage.cluster.resume(1);
    let response = stage.response(client);
    assert_eq!((response.status, &json(&response)["code"]), (503, &"stood_still".into()));
    assert_eq!(stage.http(1, "GET /v1/kv/own", "").status, 404);
}

#[test]
fn near_the_memory_limit_a_batch_is_refused_whole_or_reports_its_write_and_loses_only_reads() {
    let mut stage = Stage::new(1);
    let large = "v".repeat(HTTP_BODY_BYTES_MAX * 3 / 8);
    assert_eq!(stage.http(1, "PUT /v1/kv/large", &large).status, 200);

    stage.http_room = HTTP_BODY_BYTES_MAX - 1;
    let response = stage.http(1, "POST /v1/batch", &batch());
    assert_eq!((response.status, &json(&response)["code"]), (429, &"overloaded".into()));
    assert_eq!(stage.http(1, "GET /v1/kv/own", "").status, 404);

    stage.http_room = HTTP_BODY_BYTES_MAX;
    let told = json(&stage.http(1, "POST /v1/batch", &batch()));
    let statuses = Vec::from_iter(told["results"].as_array().unwrap().iter().map(|row| &row["status"]));
    assert_eq!(statuses, [200, 200, 200, 429, 429]);
    assert_eq!(stage.http(1, "GET /v1/kv/own", "").body, "v");
}
