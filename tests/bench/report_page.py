"""Turns the results of report.py into Markdown and plots."""
import pathlib
import re
from typing import TypedDict

Table = dict[str, dict[str, float]]  # by row and column
MARKED = re.compile(r"(<!-- report: ([\w-]+) -->\n).*?(<!-- end -->)", re.DOTALL)
BLUE, ORANGE, GREY = "#1f6fb2", "#d9822b", "#8a8f98"
STYLE = {"svg.fonttype": "none", "svg.hashsalt": "remora", "axes.spines.top": False, "axes.spines.right": False}
ABSENT = "not measured"


class Result(TypedDict):
    setup: str
    table: Table


def number(value: float) -> str:
    return f"{value:.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def cell(row: dict[str, float], column: str) -> str:
    if column not in row:
        return ABSENT
    value = row[column]
    return number(value) if column.endswith(")") else f"{number(value)} s" if value >= 1 else f"{number(value * 1000)} ms"


def verdict(ours: float, theirs: float) -> str:
    ratio = max(ours, theirs) / min(ours, theirs)
    factor = f"{ratio:.{0 if ratio >= 10 else 1}f}×"
    return "within 10 %" if ratio < 1.1 else f"{factor} faster" if ours < theirs else f"{factor} slower"


def markdown(table: Table) -> str:
    columns = sorted(next(iter(table.values())), key=lambda column: column.endswith(")"))
    is_pair = len(columns) == 2 and columns[0] == "Remora" and not columns[1].endswith(")")
    head = ["", *columns, *(["Remora is"] if is_pair else [])]
    rows = [[label, *(cell(row, column) for column in columns), *([verdict(*row.values())] if is_pair else [])] for label, row in table.items()]
    return "\n".join(f"| {' | '.join(line)} |" for line in [head, ["---", *["---:"] * (len(head) - 1)], *rows])


def headline(tables: dict[str, Table]) -> str:
    def time(section: str, row: str, column: str) -> str:
        return cell(tables.get(section, {}).get(row, {}), column)

    def both(section: str, row: str) -> str:
        rivals = [f"{name}: {time(section, row, name)}" for name in ("JuiceFS", "Dragonfly") if name in tables.get(section, {}).get(row, {})]
        return f"{time(section, row, 'Remora')} | {'; '.join(rivals)}"

    return f"""| workload | Remora | alternative |
|---|---|---|
| **Cold start.** 8 nodes load 256 MiB from a bucket; all links have 160 Mbit/s | {both("cold-start", "8 nodes")} |
| … if the bucket's link is unlimited | {both("cold-start", "8 nodes, unlimited bucket")} |
| **Start.** A further node runs PyTorch and SmolLM2-135M from a bucket, up to the first token \
| {time("start", "bucket: a later node", "first token")} | a warm local disk: {time("start", "the local disk", "first token")} |
| **New weights.** 4 servers get 269 MB, with 2.5 % of the weights changed, at 200 Mbit/s | {time("weights", "Remora", "last server")} \
| `zstd --patch-from`: {time("weights", "zstd --patch-from", "last server")} |
| **Checkpoint.** A node writes 512 MiB to a bucket at 600 Mbit/s | {time("writing", "Remora, to a bucket", "written at once")} \
| JuiceFS: {time("writing", "JuiceFS, to a bucket", "written at once")} |
| **Fast links, simulated.** 31 nodes read 16 GiB through mounts at 100 Gbit/s | {time("simulated", "31 nodes, 100 Gbit/s", "simulated time")} \
| one copy over such a link: 1.37 s |"""


def setups(results: dict[str, Result]) -> str:
    sections: dict[str, list[str]] = {}
    for name, result in results.items():
        sections.setdefault(result["setup"], []).append(f"`{name}`")
    return "\n".join(f"- {', '.join(names) if len(sections) > 1 else 'All sections'}: {setup}" for setup, names in sections.items())


def fill(page: str, results: dict[str, Result]) -> str:
    """Replaces the text between each pair of marks."""
    tables = {name: result["table"] for name, result in results.items()}
    texts = {name: markdown(table) for name, table in tables.items()} | {"headline": headline(tables), "setup": setups(results)}
    return MARKED.sub(lambda mark: f"{mark[1]}\n{texts.get(mark[2], ABSENT)}\n\n{mark[3]}", page)


def plot(path: pathlib.Path, table: Table, title: str) -> None:
    """Draws a bar for each time in the table."""
    from matplotlib import figure, rc_context  # The check of the pages runs without matplotlib.
    columns = [column for column in next(iter(table.values())) if not column.endswith(")")]
    height = 0.8 / len(columns)
    with rc_context(STYLE):
        canvas = figure.Figure(figsize=(8, 0.9 + len(table) * (0.15 + 0.22 * len(columns))), layout="constrained")
        axes = canvas.subplots()
        for i, column in enumerate(columns):
            colors = [BLUE if "Remora" in (label, column) else GREY if i > 1 else ORANGE for label in table]
            bars = axes.barh([y - 0.4 + (i + 0.5) * height for y in range(len(table))], [row[column] for row in table.values()], height, color=colors, label=column)
            axes.bar_label(bars, [cell(row, column) for row in table.values()], padding=3)
        axes.set_yticks(range(len(table)), list(table))
        axes.set_xlabel(f"{title} (less is better)")
        axes.invert_yaxis()
        axes.margins(x=0.12)
        if len(columns) > 1:
            axes.legend(frameon=False)
        canvas.savefig(path, metadata={"Date": None})


def plot_curves(path: pathlib.Path, table: Table, title: str) -> None:
    """Draws each column of times against the number of machines, with which the label of each row begins."""
    from matplotlib import figure, rc_context
    columns = [column for column in next(iter(table.values())) if not column.endswith(")")]
    ticks = [label.split()[0] for label in table]
    machines = [int(tick.replace(",", "")) for tick in ticks]
    with rc_context(STYLE):
        canvas = figure.Figure(figsize=(8, 3), layout="constrained")
        axes = canvas.subplots()
        for column, color in zip(columns, (BLUE, ORANGE, GREY)):
            axes.plot(machines, [row[column] for row in table.values()], "o-", color=color, label=column)
        axes.set_xscale("log")
        axes.minorticks_off()
        axes.set_xticks(machines, ticks)
        axes.set_xlabel("machines")
        axes.set_ylim(0, 1.2 * max(row[column] for row in table.values() for column in columns))
        axes.set_title(f"simulated seconds {title}", fontsize="medium")
        axes.legend(frameon=False)
        canvas.savefig(path, metadata={"Date": None})
