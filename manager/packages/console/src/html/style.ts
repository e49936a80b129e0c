/** The one style sheet. It is part of each page, and the content security policy holds its hash. */
export const STYLE = `
:root {
  color-scheme: light dark;
  --page: #f4f6f8; --panel: #fff; --inset: #eef1f5; --line: #dde2e9; --field: #8791a0;
  --text: #1a212b; --muted: #566070; --accent: #1f56c9; --accent-fill: #4a7fe8;
  --good: #116336; --good-back: #dff4e7; --good-fill: #2ea163;
  --warning: #7a4a00; --warning-back: #fdf0d2; --warning-fill: #e2a01c;
  --bad: #ab1f26; --bad-back: #fde6e6; --bad-fill: #dc4549;
  --mono: ui-monospace, SFMono-Regular, Menlo, Consolas, monospace;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #0f1319; --panel: #181d26; --inset: #232a36; --line: #2c3442; --field: #6a7587;
    --text: #e5e9f0; --muted: #a0aaba; --accent: #8fb4ff; --accent-fill: #5b8def;
    --good: #7fdca6; --good-back: #143324; --warning: #f3c767; --warning-back: #3a2d10;
    --bad: #ff9d9d; --bad-back: #431b1e;
  }
}
* { box-sizing: border-box }
body { margin: 0; background: var(--page); color: var(--text); font: .875rem/1.5 Inter, system-ui, sans-serif }
h1, h2, h3, p, dl, dd, ul { margin: 0; padding: 0 }
ul { list-style: none }
a { color: var(--accent); text-underline-offset: .2em; text-decoration-thickness: 1px }
code { font: .8125rem/1.5 var(--mono) }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px }
.skip { position: absolute; top: -4rem; left: .5rem; padding: .5rem 1rem; background: var(--panel) }
.skip:focus { top: .5rem }

header { background: var(--panel); border-bottom: 1px solid var(--line) }
header > div, main, footer { max-width: 82rem; margin: 0 auto; padding: 0 1.5rem }
header > div, header nav { display: flex; flex-wrap: wrap; align-items: center; column-gap: 1.75rem }
.brand { font-size: 1.0625rem; font-weight: 700; letter-spacing: -.02em; margin-right: .75rem }
header a { padding: .9rem 0 .8rem; border-bottom: 2px solid transparent; color: var(--muted); font-weight: 500; text-decoration: none }
header a:hover, header a[aria-current=page] { color: var(--text) }
header a[aria-current=page] { border-color: var(--accent) }
main { display: grid; grid-template-columns: minmax(0, 1fr); gap: 1rem; padding-top: 1.5rem; overflow-wrap: anywhere }
footer { padding-block: 1.5rem; color: var(--muted); font-size: .8125rem }
h1 { font-size: 1.5rem; line-height: 1.25; letter-spacing: -.02em }
h2 { font-size: 1rem; margin-bottom: .5rem }
h3 { font-size: .875rem }
.title p { margin-top: .375rem }
.title p, .muted, .detail, .note, .empty, dt { color: var(--muted) }
.detail { font-size: .8125rem }
.note { margin: -.375rem 0 .75rem }
.empty { padding: .5rem 0 }
.id, .digest { font-size: .75rem }
.id, .time, .badge { white-space: nowrap }

.panel, .counts a { background: var(--panel); border: 1px solid var(--line); border-radius: .625rem; padding: 1rem 1.25rem }
.side-by-side { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 26rem), 1fr)); gap: 1rem }
.counts { display: flex; flex-wrap: wrap; gap: 1rem }
.counts li { flex: 1 1 8.5rem }
.counts a { display: block; height: 100%; color: var(--muted); text-decoration: none }
.counts a:hover { border-color: var(--accent) }
.counts b { display: block; color: var(--text); font-size: 1.75rem; line-height: 1.3; letter-spacing: -.02em }
dl { display: grid; grid-template-columns: max-content minmax(0, 1fr); gap: .5rem 1.5rem }

.badge { display: inline-block; padding: .0625rem .5rem; border-radius: 1rem; font-size: .75rem; font-weight: 600 }
.plain { color: var(--muted); background: var(--inset); fill: var(--field) }
.good { color: var(--good); background: var(--good-back); fill: var(--good-fill) }
.warning { color: var(--warning); background: var(--warning-back); fill: var(--warning-fill) }
.bad { color: var(--bad); background: var(--bad-back); fill: var(--bad-fill) }
.accent { fill: var(--accent-fill) }
.chips { display: flex; flex-wrap: wrap; gap: .25rem }
.chips li { padding: .0625rem .4375rem; border: 1px solid var(--line); border-radius: .375rem; font-size: .75rem }
.command { display: block; width: fit-content; margin: .125rem 0; padding: .1875rem .5rem; border-radius: .375rem;
  background: var(--inset); color: var(--text); font-size: .75rem; user-select: all }

table { width: 100%; border-collapse: collapse }
th, td { padding: .625rem 1rem .625rem 0; text-align: left; vertical-align: baseline }
th:last-child, td:last-child { padding-right: 0 }
th { padding-block: .375rem; color: var(--muted); font-size: .75rem; font-weight: 600; white-space: nowrap }
td { border-top: 1px solid var(--line) }
td > div { min-width: 4.5rem; max-width: 38rem; overflow: clip; overflow-clip-margin: 4px }
@media (min-width: 62.01rem) { tr:last-child td { padding-bottom: .125rem } }
td:first-child > div > a { font-weight: 600; text-decoration: none }
td:first-child > div > a:hover { text-decoration: underline }
.tools, .tools form, .filters, .pages { display: flex; flex-wrap: wrap; align-items: center; gap: .375rem }
.tools { justify-content: space-between; gap: .75rem; margin-bottom: .75rem }
.tools form { flex: 0 1 24rem; flex-wrap: nowrap }
input, button, .pages a { padding: .375rem .75rem; border: 1px solid var(--field); border-radius: .375rem;
  background: var(--panel); color: var(--text); font: inherit; text-decoration: none }
input { flex: 1; min-width: 0 }
input::placeholder { color: var(--muted) }
button { background: var(--inset); cursor: pointer; white-space: nowrap }
.filters a { padding: .25rem .625rem; border-radius: .375rem; color: var(--muted); text-decoration: none }
.filters a:hover, .filters a[aria-current=true] { background: var(--inset); color: var(--text) }
.pages { margin-top: .75rem; padding-top: .75rem; border-top: 1px solid var(--line) }
.pages span { flex: 1; color: var(--muted) }

.bar { display: block; width: 100%; height: .5rem; border-radius: .25rem; background: var(--inset) }
.bars { display: grid; grid-template-columns: fit-content(35%) minmax(3rem, 1fr) fit-content(45%); align-items: center; gap: .5rem .75rem }
.bars li { display: grid; grid-column: 1 / -1; grid-template-columns: subgrid; align-items: center }
td .bars { grid-template-columns: 5.5rem minmax(3rem, 8rem) max-content; row-gap: .125rem }
.chart { display: grid; grid-auto-flow: column; grid-auto-columns: 1fr; margin-bottom: .75rem; text-align: center; font-size: .75rem }
.chart svg { display: block; width: 100%; height: 7.5rem; margin-bottom: .25rem; border-bottom: 1px solid var(--field) }
.chart text { fill: var(--text); font-weight: 600; text-anchor: middle }
.zones { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(100%, 17rem), 1fr)); gap: .75rem }
.zones > li { display: grid; align-content: start; gap: .5rem; padding: .75rem; border: 1px solid var(--line); border-radius: .5rem }
.zones .chips li { padding: .1875rem .4375rem }

@media (max-width: 62rem) {
  table, tbody, tr { display: block }
  thead { display: none }
  tr { padding: .625rem 0; border-top: 1px solid var(--line) }
  td { display: grid; grid-template-columns: 6.25rem minmax(0, 1fr); align-items: baseline; gap: .5rem; padding: .125rem 0; border: 0 }
  tr:last-child { padding-bottom: 0 }
  td::before { content: attr(data-heading); color: var(--muted); font-size: .75rem }
  td:first-child, td:has(.command) { display: block }
  td:first-child::before, td:has(> div > .nothing) { display: none }
  td .bars { grid-template-columns: minmax(0, 1fr) 2.5rem max-content }
}
@media (max-width: 40rem) {
  header > div, main, footer { padding-inline: .75rem }
  .brand { width: 100%; padding-top: .75rem }
  header nav { flex: 1 0 100%; display: grid; grid-template-columns: repeat(4, auto); justify-content: space-between; column-gap: .375rem; font-size: .8125rem }
  main, .counts, .side-by-side { gap: .625rem }
  .panel, .counts a { padding: .75rem }
  .tools form { flex-grow: 1 }
  dl { grid-template-columns: 6.25rem minmax(0, 1fr); column-gap: .5rem }
  .chart { font-size: .6875rem }
}
`
