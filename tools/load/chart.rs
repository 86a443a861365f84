//! Self-contained SVG charts, without scripts, fonts or other files. Colours follow the viewer's light or dark theme.
//!
//! Used by the report of `gtstore-load` and by `bench/cluster`.

#![allow(dead_code, reason = "each program draws its own charts")]

const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 280.0;
/// Margins for the axis labels.
const LEFT: f64 = 62.0;
const RIGHT: f64 = 24.0;
const TOP: f64 = 30.0;
const BOTTOM: f64 = 42.0;
const BAR_PITCH: f64 = 26.0;
/// Approximate width of a character.
const LETTER: f64 = 6.6;
/// Lines with at most this many points get markers with tooltips.
const MARKS_MAX: usize = 40;

const STYLE: &str = "<style>\
    .chart text{font:12px system-ui,sans-serif;fill:#52514e}.chart .grid{stroke:#8883;stroke-width:1}\
    .chart polyline{fill:none;stroke-width:2;stroke-linejoin:round}\
    .chart .s0{--c:#2a78d6}.chart .s1{--c:#d9622b}.chart .s2{--c:#168f63}.chart .s3{--c:#8a5fd0}\
    .chart polyline,.chart circle{stroke:var(--c)}.chart circle,.chart rect{fill:var(--c)}\
    @media(prefers-color-scheme:dark){.chart text{fill:#c3c2b7}\
    .chart .s0{--c:#5598e7}.chart .s1{--c:#ee8a57}.chart .s2{--c:#2fb984}.chart .s3{--c:#ab8ae6}}</style>";
/// Number of distinct series colours.
const COLOURS: usize = 4;

/// One axis of a chart of lines.
#[derive(Clone, Copy, Debug)]
pub struct Axis {
    /// The quantity and its unit.
    pub title: &'static str,
    /// Logarithmic scale; otherwise linear from 0.
    pub is_log: bool,
    /// Formats a tick label.
    pub label: fn(f64) -> String,
}

/// One line: its name, and its points from left to right.
pub type Line = (String, Vec<(f64, f64)>);

#[derive(Clone, Debug)]
pub struct Bar {
    /// The text before the bar.
    pub name: String,
    pub value: f64,
    /// The text after the bar.
    pub label: String,
    /// The index of the series that the bar belongs to.
    pub series: usize,
}

/// Maps an axis's values to 0..1.
struct Range {
    axis: Axis,
    low: f64,
    high: f64,
}

impl Range {
    fn over(axis: Axis, values: impl Iterator<Item = f64> + Clone) -> Self {
        let high = values.clone().fold(f64::MIN_POSITIVE, f64::max);
        let low = if axis.is_log { values.fold(high, f64::min).max(high / 1e9) } else { 0.0 };
        // Keep a minimum range even if all values are equal.
        let low = if axis.is_log && high / low < 2.0 { high / 2.0 } else { low };
        Self { axis, low, high }
    }

    fn place(&self, value: f64) -> f64 {
        if self.axis.is_log {
            (value.max(self.low) / self.low).ln() / (self.high / self.low).ln()
        } else {
            value / self.high
        }
    }

    /// Round values within the range.
    fn ticks(&self) -> Vec<f64> {
        if !self.axis.is_log {
            let step = round_up(self.high / 5.0);
            return (0..=5).map(|count| f64::from(count) * step).filter(|&tick| tick <= self.high).collect();
        }
        let decades = (self.high / self.low).log10();
        let steps: &[f64] = if decades > 2.5 { &[1.0] } else { &[1.0, 2.0, 5.0] };
        let first = self.low.log10().floor() as i32;
        let all =
            (first..first + 12).flat_map(|power| steps.iter().map(move |step| step * 10_f64.powi(power)));
        all.filter(|tick| (self.low * 0.999..=self.high * 1.001).contains(tick)).collect()
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    let step = [1.0, 2.0, 5.0].into_iter().find(|step| step * power >= value * 0.999).unwrap_or(10.0);
    step * power
}

/// A chart of lines over two axes; empty if there is nothing to draw.
pub fn lines(x: Axis, y: Axis, lines: &[Line]) -> String {
    let points = lines.iter().flat_map(|line| line.1.iter());
    if points.clone().next().is_none() {
        return String::new();
    }
    let (across, up) = (Range::over(x, points.clone().map(|at| at.0)), Range::over(y, points.map(|at| at.1)));
    let left = |value| LEFT + across.place(value) * (WIDTH - LEFT - RIGHT);
    let top = |value| HEIGHT - BOTTOM - up.place(value) * (HEIGHT - TOP - BOTTOM);
    let mut svg = opening(HEIGHT, &format!("{} by {}", y.title, x.title));
    for tick in up.ticks() {
        let at = top(tick);
        svg += &format!("<path class='grid' d='M{LEFT} {at:.1}H{}'/>", WIDTH - RIGHT);
        text(&mut svg, LEFT - 6.0, at + 4.0, "end", &(y.label)(tick));
    }
    for tick in across.ticks() {
        text(&mut svg, left(tick), HEIGHT - BOTTOM + 17.0, "middle", &(x.label)(tick));
    }
    text(&mut svg, WIDTH - RIGHT, HEIGHT - 6.0, "end", x.title);
    text(&mut svg, 0.0, 14.0, "start", y.title);
    let names: Vec<&str> = lines.iter().map(|line| line.0.as_str()).collect();
    legend(&mut svg, &names);
    for (series, (name, points)) in lines.iter().enumerate() {
        let places: Vec<_> = points.iter().map(|at| format!("{:.1},{:.1}", left(at.0), top(at.1))).collect();
        let colour = series % COLOURS;
        svg += &format!("<polyline class='s{colour}' points='{}'/>", places.join(" "));
        for &(a, b) in points.iter().filter(|_| points.len() <= MARKS_MAX) {
            let told = escaped(&format!("{name}: {} at {}", (y.label)(b), (x.label)(a)));
            let (a, b) = (left(a), top(b));
            svg += &format!(
                "<circle class='s{colour}' cx='{a:.1}' cy='{b:.1}' r='3'><title>{told}</title></circle>"
            );
        }
    }
    svg + "</svg>"
}

/// A horizontal bar chart. `series` names the series for the legend.
pub fn bars(title: &str, series: &[&str], bars: &[Bar]) -> String {
    let height = TOP + BAR_PITCH * bars.len() as f64 + 4.0;
    let widest = |text: fn(&Bar) -> &str| {
        bars.iter().map(|bar| text(bar).chars().count()).max().unwrap_or(0) as f64 * LETTER + 10.0
    };
    let (names, labels) = (widest(|bar| &bar.name), widest(|bar| &bar.label));
    let most = bars.iter().map(|bar| bar.value).fold(f64::MIN_POSITIVE, f64::max);
    let mut svg = opening(height, title);
    text(&mut svg, 0.0, 14.0, "start", title);
    legend(&mut svg, series);
    for (at, bar) in bars.iter().enumerate() {
        let top = TOP + BAR_PITCH * at as f64;
        // At least one pixel, so that small values stay visible.
        let length = (bar.value / most * (WIDTH - names - labels)).max(1.0);
        text(&mut svg, names - 8.0, top + 15.0, "end", &bar.name);
        let colour = bar.series % COLOURS;
        svg += &format!(
            "<rect class='s{colour}' x='{names:.1}' y='{:.1}' width='{length:.1}' height='18' rx='3'/>",
            top + 1.0
        );
        text(&mut svg, names + length + 6.0, top + 15.0, "start", &bar.label);
    }
    svg + "</svg>\n"
}

fn opening(height: f64, title: &str) -> String {
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' class='chart' viewBox='0 0 {WIDTH} {height}' role='img' \
         aria-label='{}'>{STYLE}",
        escaped(title)
    )
}

/// Names of series at the upper right, if there is more than one.
fn legend(svg: &mut String, names: &[&str]) {
    let mut right = WIDTH - RIGHT;
    for (series, name) in names.iter().enumerate().rev().filter(|_| names.len() > 1) {
        text(svg, right, 14.0, "end", name);
        right -= name.chars().count() as f64 * LETTER + 16.0;
        let colour = series % COLOURS;
        *svg += &format!("<rect class='s{colour}' x='{right:.1}' y='5' width='10' height='10' rx='2'/>");
        right -= 14.0;
    }
}

fn text(svg: &mut String, x: f64, y: f64, anchor: &str, text: &str) {
    *svg += &format!("<text x='{x:.1}' y='{y:.1}' text-anchor='{anchor}'>{}</text>", escaped(text));
}

/// Escapes text for HTML and SVG.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace(['\'', '"'], "&#39;")
}

/// A number with a comma between thousands.
pub fn grouped(value: f64) -> String {
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Axis = Axis { title: "x", is_log: false, label: |value| value.to_string() };
    const LOG: Axis = Axis { title: "y", is_log: true, label: |value| value.to_string() };

    #[test]
    fn axes_have_round_ticks_within_their_values() {
        let ticks = |axis, values: [f64; 2]| Range::over(axis, values.into_iter()).ticks();
        assert_eq!(ticks(PLAIN, [3.0, 9.0]), [0.0, 2.0, 4.0, 6.0, 8.0]);
        assert_eq!(ticks(LOG, [1.0, 10.0]), [1.0, 2.0, 5.0, 10.0]);
        assert_eq!(ticks(LOG, [1.0, 1000.0]), [1.0, 10.0, 100.0, 1000.0]);
        for values in [[0.0, 0.0], [5.0, 5.0]] {
            assert!(Range::over(LOG, values.into_iter()).place(values[0]).is_finite());
            assert!(Range::over(PLAIN, values.into_iter()).place(values[0]).is_finite());
        }
    }

    #[test]
    fn names_cannot_break_out_of_the_picture() {
        let drawn = lines(PLAIN, LOG, &[("</svg><script>'".to_owned(), vec![(1.0, 1.0), (2.0, 2.0)])]);
        assert!(drawn.starts_with("<svg") && drawn.ends_with("</svg>") && !drawn.contains("<script"));
        assert_eq!(lines(PLAIN, LOG, &[]), "");
    }

    #[test]
    fn the_longest_bar_is_that_of_the_largest_value() {
        let bar = |value| Bar { name: "n".to_owned(), value, label: grouped(value), series: 0 };
        let drawn = bars("t", &[], &[bar(1_234_567.0), bar(0.0)]);
        assert!(drawn.contains(">1,234,567<") && drawn.contains("width='1.0'"), "{drawn}");
        assert_eq!((grouped(999.0), grouped(1000.4)), ("999".to_owned(), "1,000".to_owned()));
    }
}
