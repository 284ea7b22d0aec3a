// Fetch the series of the visible graphs from Prometheus, and hand them to Chart.js. All times are in seconds.
const PERIODS = {
  hour: { length: 3600, step: 30 },
  day: { length: 86400, step: 300 },
  weeks: { length: 14 * 86400, step: 3600 },
};
const TICK_DISTANCES = [120, 300, 600, 3600, 2 * 3600, 4 * 3600, 86400, 3 * 86400];
const SCRAPE_INTERVAL = 60;
const MOST_INSTANCES = 6;
const MOST_TEXTS = 2;
const SMOKE_PROJECT = "meshctl-smoke/";
const COLOURS = ["#3b7ddd", "#e08a1e", "#2a9d78", "#9a6fd6", "#d45d9c", "#22a6c4", "#8a9a2b", "#a1785c"];

const instanceSelect = document.getElementById("shown-instance");
const themeColour = (name) => getComputedStyle(document.body).getPropertyValue(name);
const lastRequests = new WeakMap();
const drawnChoices = new WeakMap();
const chosenInstance = () => decodeURIComponent(location.hash.match(/^#graphs\/(.*)/)?.[1] ?? "");

function withPrefix(value, base, units) {
  const exponent = Math.min(units.length - 1, Math.max(0, Math.floor(Math.log(value) / Math.log(base))));
  return `${Number((value / base ** exponent).toPrecision(3))} ${units[exponent]}`;
}

const FORMATS = {
  share: (value) => `${Number((100 * value).toPrecision(3))} %`,
  bytes: (value) => withPrefix(value, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]),
  "bytes/s": (value) => withPrefix(value, 1000, ["B/s", "kB/s", "MB/s", "GB/s"]),
  "bit/s": (value) => withPrefix(value, 1000, ["bit/s", "kbit/s", "Mbit/s", "Gbit/s"]),
  seconds: (value) => withPrefix(1000 * value, 1000, ["ms", "s"]),
  "°C": (value) => `${Math.round(value)} °C`,
  rpm: (value) => `${Math.round(value)} rpm`,
};

async function fetchSeries(figure, period, end) {
  const query = figure.dataset.query
    .replaceAll("$rate", `${Math.max(period.step, 1.5 * SCRAPE_INTERVAL) + SCRAPE_INTERVAL}s`)
    .replaceAll("$step", `${Math.max(period.step, 1.25 * SCRAPE_INTERVAL)}s`);
  const parameters = new URLSearchParams({ query, start: end - period.length, end, step: period.step });
  const response = await fetch(`${location.origin}/api/v1/query_range?${parameters}`);
  if (!response.ok) throw new Error(`status ${response.status}`);
  const series = (await response.json()).data.result.map(({ metric, values }) => ({
    label: lineName(figure.dataset.labels, metric),
    data: values.map(([x, y]) => ({ x, y: Number(y) })).filter((point) => Number.isFinite(point.y)),
  }));
  return figure.dataset.labels === "project name" ? chosenInstances(series) : series;
}

// A rate over an hour understates a series of a few minutes, so a short past is fetched again with smaller steps.
async function fetchDetailedSeries(figure, period, end) {
  const series = await fetchSeries(figure, period, end);
  const length = end - firstTime(series, end) + period.step;
  const step = Math.max(PERIODS.hour.step, Math.ceil(length / 240));
  return series.length && step < period.step / 6 ? fetchSeries(figure, { length, step }, end) : series;
}

const firstTime = (series, end) => Math.min(end, ...series.map((one) => one.data[0]?.x ?? end));

function lineName(labels, metric) {
  if (labels === "project name") return `${metric.project}/${metric.name}`.replace(/^default\//, "");
  return labels.split(" ").map((label) => metric[label]).join(" ") || "used";
}

// The browser selects the series, so that no instance's name becomes part of a query.
function chosenInstances(series) {
  if (chosenInstance()) return series.filter((one) => one.label === chosenInstance());
  const total = (one) => one.data.reduce((sum, point) => sum + point.y, 0);
  const owned = series.filter((one) => !one.label.startsWith(SMOKE_PROJECT));
  return owned.sort((one, other) => total(other) - total(one)).slice(0, MOST_INSTANCES);
}

function lines(series, period) {
  return series.sort((one, other) => collator.compare(one.label, other.label)).map((one, index) => ({
    ...one,
    borderColor: COLOURS[index % COLOURS.length],
    backgroundColor: COLOURS[index % COLOURS.length],
    borderWidth: 1.6,
    pointRadius: one.data.length === 1 ? 2 : 0,
    spanGaps: 1.5 * period.step,
  }));
}

// Incidents of one kind that would overlap become one mark.
function incidents(period, end) {
  const marks = [];
  for (const element of all("#marks p").filter((one) => one.dataset.time >= end - period.length)) {
    const mark = { time: Number(element.dataset.time), isFault: "fault" in element.dataset, texts: [] };
    const near = marks.find((one) => one.isFault === mark.isFault && mark.time - one.time < period.length / 60);
    if (!near) marks.push(mark);
    (near ?? mark).texts.push(element.textContent);
  }
  return marks;
}

// A mark is a line of two points on a hidden axis from 0 to 1.
function incidentLine({ time, isFault, texts }) {
  const colour = themeColour(isFault ? "--fail" : "--action");
  const more = texts.length > MOST_TEXTS ? [`and ${texts.length - MOST_TEXTS} more`] : [];
  return {
    label: [...texts.slice(0, MOST_TEXTS), ...more].join("; "),
    data: [0, 1].map((y) => ({ x: time, y })),
    yAxisID: "incidents",
    borderColor: colour,
    backgroundColor: colour,
    borderWidth: 1,
    borderDash: [3, 3],
    pointRadius: [0, 3],
    clip: 4,
  };
}

// A new cluster or instance has a short past, so the axis shrinks to its data, but to no less than a sixth.
function shownPeriod(series, period, end) {
  const first = firstTime(series, end);
  const sixths = Math.min(6, Math.max(1, Math.ceil((6 * (end - first)) / period.length)));
  const length = (sixths * period.length) / 6;
  return { ...period, length, tick: TICK_DISTANCES.find((tick) => length <= 6 * tick) };
}

function roundTimes(period, end) {
  const zone = 60 * new Date(1000 * end).getTimezoneOffset();
  const last = end - ((end - zone) % period.tick);
  const times = Array.from({ length: period.length / period.tick + 1 }, (_, index) => last - index * period.tick);
  return times.filter((time) => time >= end - period.length).reverse();
}

// The ticks of an axis for bytes are powers of two, so that their labels are round.
function tickDistance(series, unit) {
  const highest = series.flatMap((one) => one.data).reduce((highest, point) => Math.max(highest, point.y), 1024);
  return unit === "bytes" ? 2 ** Math.ceil(Math.log2(highest / 4)) : undefined;
}

function scales(period, end, format, stepSize) {
  const color = themeColour("--faint");
  const form = period.tick < 86400 ? { hour: "2-digit", minute: "2-digit" } : { day: "numeric", month: "short" };
  const timeLabel = (time) => new Date(1000 * time).toLocaleString("en-GB", form);
  return {
    x: {
      type: "linear",
      min: end - period.length,
      max: end,
      afterBuildTicks: (axis) => (axis.ticks = roundTimes(period, end).map((value) => ({ value }))),
      ticks: { color, maxRotation: 0, callback: timeLabel },
      grid: { display: false, borderColor: themeColour("--line") },
    },
    y: {
      min: 0,
      ticks: { color, maxTicksLimit: 5, stepSize, padding: 6, callback: format },
      grid: { color: themeColour("--line"), drawBorder: false, drawTicks: false },
    },
    incidents: { axis: "y", display: false, min: 0, max: 1 },
  };
}

function plugins(format) {
  const isIncident = (dataset) => dataset.yAxisID === "incidents";
  const form = { weekday: "short", day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" };
  const wrapped = (text) => text.match(/\S.{0,40}(?=\s|$)|\S+/g);
  return {
    legend: {
      position: "bottom",
      labels: {
        color: themeColour("--faint"),
        boxWidth: 9,
        boxHeight: 9,
        filter: (item, data) => !isIncident(data.datasets[item.datasetIndex]),
      },
    },
    tooltip: {
      filter: (item) => !isIncident(item.dataset) || item.parsed.y === 1,
      callbacks: {
        title: ([item]) => item && new Date(1000 * item.parsed.x).toLocaleString("en-GB", form),
        label: ({ dataset, parsed }) => (isIncident(dataset) ? wrapped(dataset.label) : `${dataset.label}: ${format(parsed.y)}`),
      },
    },
  };
}

function draw(figure, series, period, end) {
  const canvas = figure.querySelector("canvas");
  const format = FORMATS[figure.dataset.unit];
  Chart.getChart(canvas)?.destroy();
  new Chart(canvas, {
    type: "line",
    data: { datasets: [...lines(series, period), ...incidents(period, end).map(incidentLine)] },
    options: {
      animation: false,
      maintainAspectRatio: false,
      interaction: { mode: "nearest", axis: "x", intersect: false },
      layout: { padding: { top: 4 } },
      scales: scales(period, end, format, tickDistance(series, figure.dataset.unit)),
      plugins: plugins(format),
    },
  });
}

async function updateGraph(figure) {
  const period = PERIODS[choices.period];
  const end = Math.floor(now());
  const message = figure.querySelector("p");
  const choice = `${choices.period} ${chosenInstance()}`;
  if (drawnChoices.get(figure) !== choice) {
    Chart.getChart(figure.querySelector("canvas"))?.destroy();
    Object.assign(message, { hidden: false, textContent: "Loading …" });
  }
  drawnChoices.set(figure, choice);
  const request = fetchDetailedSeries(figure, period, end);
  lastRequests.set(figure, request);
  const outcome = await request.catch((error) => error);
  if (lastRequests.get(figure) !== request) return;
  const hasFailed = outcome instanceof Error;
  message.hidden = !hasFailed && outcome.length > 0;
  message.textContent = hasFailed ? `The data could not be loaded (${outcome.message}).` : figure.dataset.empty;
  if (message.hidden) draw(figure, outcome, shownPeriod(outcome, period, end), end);
}

function showChoices() {
  for (const button of all("[data-period]")) button.ariaPressed = button.dataset.period === choices.period;
  const names = new Set([chosenInstance(), ...instanceRows().map((row) => row.dataset.name)].filter(Boolean));
  const options = [...names].sort(collator.compare).map((name) => new Option(name, name));
  instanceSelect.replaceChildren(new Option(`The ${MOST_INSTANCES} that use the most`, ""), ...options);
  instanceSelect.value = chosenInstance();
}

function updateGraphs() {
  showChoices();
  if (window.Chart && !document.hidden) all("[data-view]:not([hidden]) .graph").forEach(updateGraph);
}

// The library is loaded last, so that the first screen does not wait for it.
function loadLibrary() {
  const script = Object.assign(document.createElement("script"), { src: "/chart.js", onload: updateGraphs });
  script.onerror = () => all(".graph p").forEach((message) => (message.textContent = "Chart.js could not be loaded."));
  document.head.append(script);
}

document.addEventListener("click", (event) => {
  const button = event.target.closest("[data-period]");
  if (button) choose({ period: button.dataset.period });
});
instanceSelect.addEventListener("change", () => (location.hash = `#graphs/${encodeURIComponent(instanceSelect.value)}`));
addEventListener("hashchange", () => location.hash.startsWith("#graphs/") && instanceSelect.parentElement.scrollIntoView());
document.addEventListener("chosen", updateGraphs);
document.addEventListener("replaced", updateGraphs);
// The graphs go on while examinations pause.
setInterval(() => now() - document.getElementById("verdict").dataset.time > 90 && updateGraphs(), 60000);
addEventListener("load", () => setTimeout(loadLibrary));
showChoices();
