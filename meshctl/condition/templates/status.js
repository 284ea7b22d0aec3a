// Show one view at a time, tell the age of the data, and fetch newer pages. The scripts after this one use its names.
const REFRESH_SECONDS = 15;
const FILE_REFRESH_SECONDS = 30;
const OLD_SECONDS = 300;
const HOST_CHECK_SECONDS = 5;

const isServed = "served" in document.body.dataset;
const all = (selector, parent = document) => [...parent.querySelectorAll(selector)];

// The reader's choices are kept in the history entry, which survives a reload.
const choices = { filter: "", column: 0, descending: false, period: "hour", ...history.state };

function choose(changes) {
  Object.assign(choices, changes);
  history.replaceState(choices, "");
  document.dispatchEvent(new Event("chosen"));
}

// Ages follow the hosts' clock once one has answered, because the browser's clock may be wrong.
let clockOffset = 0;
let failure = "";
let silentHosts = [];
const now = () => Date.now() / 1000 + clockOffset;

function duration(seconds) {
  const units = [["day", 86400], ["hour", 3600], ["minute", 60]];
  const [unit, length] = units.find(([, length]) => seconds >= 2 * length) ?? ["second", 1];
  const count = Math.max(0, Math.floor(seconds / length));
  return `${count} ${unit}${count === 1 ? "" : "s"}`;
}

function showTimes() {
  for (const element of all("time[data-kind=clock]")) {
    const form = { weekday: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" };
    element.textContent = new Date(element.dateTime).toLocaleString("en-GB", form);
  }
  showAges();
}

function showAges() {
  for (const element of all("time[data-kind=age]")) {
    const date = new Date(element.dateTime);
    element.textContent = `${duration(now() - date / 1000)} ago`;
    element.title ||= date.toString();
  }
  showWarning();
}

// An old page has no verdict, because the cluster may have changed.
function showWarning() {
  const verdict = document.getElementById("verdict");
  const age = now() - verdict.dataset.time;
  const isOutdated = silentHosts.length > 0 && verdict.dataset.state === "healthy";
  const pause = isServed ? "Examinations pause during a run of meshctl. If none is active, run meshctl doctor." : "";
  const reason = isOutdated ? `Since then, ${silentHosts.join(" and ")} stopped answering.` : pause;
  const isStale = Boolean(failure) || isOutdated || age >= OLD_SECONDS;
  const alarm = document.getElementById("stale");
  const warning = isStale ? `This page is ${duration(age)} old. ${failure || reason}` : "";
  const text = alarm.firstElementChild;
  if (text.textContent !== warning) text.textContent = warning; // A screen reader announces each change.
  for (const link of all("a", alarm)) link.hidden = !failure || link.host === location.host;
  alarm.hidden = !isStale;
  document.title = isStale ? verdict.dataset.unknown : verdict.dataset.headline;
  if (verdict.firstElementChild.textContent !== document.title) verdict.firstElementChild.textContent = document.title;
  document.body.classList.toggle("is-stale", isStale);
}

function showView() {
  const views = all("[data-view]");
  const current = views.find((view) => `#${view.dataset.view}` === location.hash.split("/")[0]) ?? views[0];
  for (const view of views) view.hidden = view !== current;
  for (const link of all("nav a")) link.ariaCurrent = link.hash === `#${current.dataset.view}` ? "page" : null;
}

async function fetchPage() {
  // The address of the document may contain the login, which fetch() rejects.
  const response = await fetch(`${location.origin}/`, { cache: "no-store", signal: AbortSignal.timeout(10000) });
  if (!response.ok) throw new Error(`status ${response.status}`);
  clockOffset = (Date.parse(response.headers.get("Date")) - Date.now()) / 1000 || 0;
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

// A host that has just booted serves a page without an examination.
const examinationTime = (page) => page.getElementById("verdict")?.dataset.time;

// Return a function that gives the focus to the same control after the page's parts have been replaced.
function focusRestorer() {
  const controls = () => all("a, button, summary, input, select");
  const identity = (control) => `${control.tagName} ${control.parentElement.id} ${control.textContent}`;
  const focused = controls().find((control) => control === document.activeElement);
  const wanted = focused && identity(focused);
  return () => focused?.isConnected || controls().find((one) => identity(one) === wanted)?.focus({ preventScroll: true });
}

function adopt(newer) {
  const policy = (page) => page.querySelector("meta[http-equiv=Content-Security-Policy]").content;
  if (policy(newer) !== policy(document)) return location.reload(); // Another release has rendered it.
  const restoreFocus = focusRestorer();
  const opened = all("details[open]").map((details) => details.id);
  for (const element of all("[data-live]")) element.replaceWith(newer.getElementById(element.id));
  for (const details of all("details")) details.open = opened.includes(details.id);
  showView();
  showTimes();
  document.dispatchEvent(new Event("replaced"));
  restoreFocus();
}

async function refresh() {
  if (document.hidden) return;
  const page = await fetchPage().catch((error) => error);
  if (page instanceof Error) {
    const status = page.message.startsWith("status") ? ` (${page.message})` : "";
    failure = `${location.hostname} does not answer${status}. Try the address of another host:`;
  } else if (examinationTime(page) && examinationTime(page) !== examinationTime(document)) {
    failure = "";
    adopt(page);
  } else if (failure || !examinationTime(page)) {
    failure = `${location.hostname} has no newer examination yet. Try the address of another host:`;
  }
  showAges();
}

// Prometheus notices a lost host within seconds. The next examination can take a minute longer.
async function fetchSilentHosts() {
  const time = Math.ceil(now());
  const parameters = new URLSearchParams({ query: 'up{job="meshctl"} == 0', start: time, end: time, step: 1 });
  const response = await fetch(`${location.origin}/api/v1/query_range?${parameters}`, {
    signal: AbortSignal.timeout(HOST_CHECK_SECONDS * 1000),
  });
  if (!response.ok) throw new Error(`status ${response.status}`);
  return (await response.json()).data.result.map(({ metric }) => metric.host).sort();
}

// Without an answer from Prometheus, the last one still holds. `refresh` reports a host that does not answer at all.
async function checkHosts() {
  if (document.hidden) return;
  silentHosts = await fetchSilentHosts().catch(() => silentHosts);
  showWarning();
}

function reloadFile() {
  if (document.activeElement.id !== "filter") location.reload();
}

showView();
showTimes();
setInterval(showAges, 1000);
addEventListener("hashchange", () => {
  showView();
  scrollTo(0, 0);
  choose({});
});
if (isServed) {
  addEventListener("load", refresh);
  document.addEventListener("visibilitychange", refresh);
  setInterval(refresh, REFRESH_SECONDS * 1000);
  addEventListener("load", checkHosts);
  setInterval(checkHosts, HOST_CHECK_SECONDS * 1000);
} else {
  setInterval(reloadFile, FILE_REFRESH_SECONDS * 1000);
}
