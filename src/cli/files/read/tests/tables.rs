//! Tables: separators, quotes, backslashes, headers and titles.

use super::*;

#[test]
fn a_table_is_read_as_spreadsheets_and_people_save_it() {
    for text in [
        "a,1\nb,2",
        "a;1\r\nb;2\r\n",
        "a|1\rb|2\r",
        "a\t1\r\n   \n\nb\t2\n\t\n",
        "a\t1\t\nb\t2\t\n",
        "\u{feff}a\t1\n\u{feff}b\t2\n",
        "\"a\"\t\"1\"\n\"b\"\t\"2\"\n\"\"\t\"\"\n",
        "Report\t\n\t\na\t1\nb\t2\n",
        "# made today\na\t1\nb\t2\n",
        "key\tvalue\na\t1\nb\t2\n",
        "KEY ,Value \na,1\nb,2\n,\n",
        "value,key\n1,a\n2,b\n",
        "key, value\na, \"1\"\nb, 2\n",
        "sep=;\nkey;value\na;1\nb;2\n",
        "Report,\n,\nValues,\nkey,value,\na,1,\nb,2,\n",
        "\u{feff}key,value\r\na,1\r\n\u{feff}key,value\r\nb,2\r\n",
    ] {
        assert_eq!(piped(text).is("a=1|b=2").notes, [""; 0], "{text:?}");
    }
    piped("key\tvalue\na\t1\n").is("key=value|a=1").says("--header skips"); // An export has this order.
    piped("a;1,5\nb;2,5\n").is("a=1,5|b=2,5");
    piped("a,1\nb,x\ty\nc,3\n").is("a=1|b=x\ty|c=3");
    piped("key,value\na, 1 \nb,2\n").is("a= 1 |b=2").says("spaces");
    chosen("-", "a:1\n", &Choices { separator: Some(b':'), ..Choices::default() }).is("a=1");
}

#[test]
fn a_lone_header_is_no_key() {
    for text in ["key\tvalue\n", "key\tvalue", "Name\tValue\n\n", "val\tid\n"] {
        piped(text).is_refused("--no-header");
        named("empty.tsv", text).is_refused("--no-header");
        chosen("-", text, &Choices { has_header: Some(true), ..Choices::default() }).is("");
    }
    piped("key,value\n").is("");
    piped("key\tother\n").is("key=other");
    chosen("-", "key\tvalue\n", &Choices { has_header: Some(false), ..Choices::default() }).is("key=value");
    as_format("tsv", "key\tvalue\n").is("key=value");
}

#[test]
fn a_ttl_whose_point_may_separate_thousands_is_refused() {
    for ttl in ["3.600", "86.400", " 604.800", "3,600", "1.209.600"] {
        let told = piped(format!("key;value;ttl\na;1;{ttl}\n"));
        assert_eq!((told.records.len(), told.failures.len()), (0, 1), "{ttl}");
    }
    let told = piped("key;value;ttl\na;1;3600\nb;2;1.5\nc;3;0.250\nd;4;3600.000\n");
    assert_eq!(told.lifetimes(), [3_600_000, 1500, 250, 3_600_000].map(|ms| Some(Lifetime::For(ms))));
    assert_eq!(piped("key,value,ttl\na,1,3.600\n").lifetimes(), [Some(Lifetime::For(3600))]);
}

#[test]
fn any_number_of_empty_lines_may_precede_a_table() {
    piped("\n".repeat(30) + "a,1\nb,2\n").is("a=1|b=2");
}

#[test]
fn a_title_that_may_be_data_is_not_skipped_in_silence() {
    piped("a,1\n\nkey,value\nb,2\n").is("b=2").says("skipped as a title");
}

#[test]
fn quotes_are_those_of_a_spreadsheet_only_where_it_needed_them() {
    piped("a\t\"He said \"\"hi\"\"\"\r\nb\t\"two\r\nlines\"\r\n").is("a=He said \"hi\"|b=two\r\nlines");
    piped("a\t\"two\nlines\"\n").is("a=two\nlines");
    piped("a\t\"text\"\nb\t\"open\n").is("a=\"text\"|b=\"open").says("quotes around a cell were kept");
    as_format("csv", "a\t\"text\"\n").is("a=text");
    piped("key,value\na,\"open\nb,2\n").is_refused("line 2: a quote is not closed");
    assert_eq!(piped("key,value\na,\"x\"y\nb,2\n").says("line 2: a quote is not closed").pairs(), "b=2");
    assert_eq!(piped("key,value\na,x,y\nb,2\n").says("line 2: it has 3 cells").pairs(), "b=2");
}

#[test]
fn backslashes_are_never_changed_in_silence() {
    piped("a\tC:\\temp\\new\nb\t^\\d+\n").is("a=C:\\temp\\new|b=^\\d+").says("plain backslashes");
    piped("a\tC:\\temp\\new\r\n").is("a=C:\\temp\\new");
    piped("a\t\\nu + \\times\n").is("a=\nu + \times").says("escapes in a cell were undone; --format tsv-raw");
    as_format("tsv-raw", "a\t\\nu + \\times\n").is("a=\\nu + \\times");
    assert_eq!(piped("a\t\\N\nb\t2\n").says("NULL").pairs(), "b=2");
}

#[test]
fn the_format_tsv_is_key_tab_and_the_rest() {
    as_format("tsv", "key\tvalue\na\t\"1\"\t\\d\\t\nb\t\\N\n").is("key=value|a=\"1\"\t\\d\t|b=\\N");
    as_format("tsv", "a\t1\tx\n").is("a=1\tx").says("more columns than two");
    assert_eq!(as_format("tsv", "a\t1\\tx\n").is("a=1\tx").notes, [""; 0]);
}

#[test]
fn columns_that_do_not_name_themselves_must_be_chosen() {
    let text = "People\n\nid\tname\tcity\n1\tZoë\tBonn\n2\tJosé\tLima\n";
    piped(text).is_refused(r#"line 3 may be a header of the columns "id", "name", "city""#);
    chosen("-", text, &fields("ID", "city"))
        .is("1=Bonn|2=Lima")
        .says("leaving out \"name\"")
        .says("from line 3");
    chosen("-", text, &Choices { has_header: Some(true), ..fields("2", "3") }).is("Zoë=Bonn|José=Lima");
    chosen("-", text, &fields("id", "town")).is_refused("no column \"town\"");
    piped("1,a,x\n2,b,y\n").is_refused("3 columns");
    chosen("-", "1,a,x\n2,b,y\n", &fields("3", "1")).is("x=1|y=2");
    let prices = "fruit,price\napple,1.20\npear,0.80\n";
    piped(prices).is_refused("--no-header");
    chosen("-", prices, &Choices { has_header: Some(true), ..Choices::default() }).is("apple=1.20|pear=0.80");
    let told = piped("key,note,value,ttl\na,x,1,1.5\nb,y,2,\n");
    assert_eq!(
        told.is("a=1|b=2").says("leaving out \"note\"").lifetimes(),
        [Some(Lifetime::For(1500)), None]
    );
}

#[test]
fn a_slow_writer_is_awaited_until_the_format_shows() {
    for (start, rest) in
        [("[\n", "{\"key\":\"a\",\"flags\":0,\"value\":\"MQ==\"}]"), ("key\tvalue\n", "a\t1\r\n")]
    {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(start.as_bytes()).unwrap();
        let mut source = Origin::Stream(Box::new(reader)).open().unwrap();
        source.read_head().unwrap();
        assert!(
            source.may_grow()
                && Reading::choose(&source, None, Standing::Unrelated, &Choices::default()).is_err(),
            "{start}"
        );
        piped(format!("{start}{rest}")).is("a=1");
    }
}

#[test]
fn only_the_apostrophes_that_an_export_has_added_are_removed() {
    piped("key,value,expires_ms\n''a,'=1,\"\"\nb,'-x,\"4102444800000\"\n").is("'a==1|b=-x");
    piped("key,value,expires_ms\n'a,'=1,\n").is("'a='=1").says("an apostrophe before a formula was kept");
    piped("\"key\",\"value\",\"expires_ms\"\n\"a\",\"'=1\",\"\"\n").is("a='=1");
    // PostgreSQL's FORCE_QUOTE leaves the header without quotes.
    piped("key,value,expires_ms\n\"'s\",\"'tis\",\"\"\n").is("'s='tis");
    piped("key,value,note\na,'=1,\"x\"\n").is("a='=1");
}

#[test]
fn an_expiry_may_have_a_point_as_pandas_writes_it() {
    let told = piped("key,value,expires_ms\na,1,\nb,2,4102444800000.0\n");
    let later = Lifetime::Until(gtstore_protocol::types::WallMs(4_102_444_800_000));
    assert_eq!(told.is("a=1|b=2").lifetimes(), [None, Some(later)]);
}

#[test]
fn rows_with_an_empty_value_are_counted() {
    let text = "id,name,sum\n1,Ann,3\nTotal,,3\nMean,,3\n";
    chosen("-", text, &fields("id", "name"))
        .is("1=Ann|Total=|Mean=")
        .says("empty value, first on line 3 (2 times)");
}

#[test]
fn a_whole_row_or_object_can_be_the_value() {
    let rows = |key: Option<&str>, text: &str| {
        chosen("-", text, &Choices { key: key.map(str::to_owned), takes_row: true, ..Choices::default() })
    };
    let people = "id;zip;;name\n7;007;x;\"Z\"\"oë\"\n8;1\n";
    let stored =
        r#"7={"id":"7","zip":"007","3":"x","name":"Z\"oë"}|8={"id":"8","zip":"1","3":null,"name":null}"#;
    rows(Some("id"), people).is(stored).says("whole rows as values");
    rows(None, people).is(stored);
    rows(Some("2"), "1\ta\t\\N\n2\tb\ty\n").is(r#"a=["1","a",null]|b=["2","b","y"]"#);
    rows(Some("id"), "{\"id\": 7, \"price\": 1.10, \"tags\": [\"a\"]}\n")
        .is(r#"7={"id":7,"price":1.10,"tags":["a"]}"#);
    rows(Some("id"), "id,a,a\n1,2,3\n").is_refused("two columns are called \"a\"");
    rows(None, "1,2,3\n").is_refused("--key");
    chosen("-", people, &Choices { key: Some("id".to_owned()), ..Choices::default() }).is_refused("--row");
}
