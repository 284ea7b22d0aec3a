// Sort and filter the table of instances.
const TEXT_COLUMNS = 4;
const collator = new Intl.Collator("en", { numeric: true });
const filterField = document.getElementById("filter");
const instanceRows = () => all(".instances tbody tr");

function compareRows(first, second) {
  const [one, other] = [first, second].map((row) => row.cells[choices.column]);
  const isText = choices.column < TEXT_COLUMNS;
  const order = isText ? collator.compare(one.textContent, other.textContent) : one.dataset.value - other.dataset.value;
  return (choices.descending ? -order : order) || collator.compare(first.dataset.name, second.dataset.name);
}

function matchesFilter(row) {
  const cells = [...row.cells].slice(0, TEXT_COLUMNS);
  const text = cells.map((cell) => cell.title || cell.textContent).join(" ").toLowerCase();
  return choices.filter.toLowerCase().split(" ").every((word) => text.includes(word));
}

function arrangeInstances() {
  const rows = instanceRows().sort(compareRows);
  for (const row of rows) row.hidden = !matchesFilter(row);
  if (instanceRows().some((row, index) => row !== rows[index])) rows[0].parentElement.append(...rows);
  const direction = choices.descending ? "descending" : "ascending";
  all(".instances th").forEach((head, column) => (head.ariaSort = column === choices.column ? direction : null));
  const shown = rows.filter((row) => !row.hidden).length;
  document.getElementById("count").textContent = `${shown} of ${rows.length}`;
}

document.addEventListener("click", (event) => {
  const button = event.target.closest("[data-column]");
  if (!button) return;
  const column = Number(button.dataset.column);
  choose({ column, descending: column === choices.column ? !choices.descending : column >= TEXT_COLUMNS });
});
filterField.value = choices.filter;
filterField.addEventListener("input", () => choose({ filter: filterField.value }));
document.addEventListener("chosen", arrangeInstances);
document.addEventListener("replaced", arrangeInstances);
arrangeInstances();
