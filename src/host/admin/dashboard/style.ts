/**
 * The dashboard's style sheet, with a light and a dark theme. The classes `ok`, `warning`, `critical` and `neutral` set
 * the variables `--tone` (text), `--fill` (solid areas), `--on-fill` and `--tint`. Chart colours must be six-digit hex
 * values, because the browser script appends an opacity to them.
 */
export const style = `
:root { color-scheme: light dark; --ground: #f2f4f7; --card: #ffffff; --line: #e1e5eb; --text: #17202b; --soft: #5b6676;
  --accent: #2563c9; --ok: #12713f; --warning: #8a5200; --critical: #c4202b; --ok-tint: #e2f5ea; --warning-tint: #fff1cc;
  --critical-tint: #fddfe0; }
@media (prefers-color-scheme: dark) { :root { --ground: #0e1218; --card: #181e27; --line: #2a3340; --text: #e6ebf2;
  --soft: #9ba8b9; --accent: #6ea8ff; --ok: #5ad28f; --warning: #ffc95c; --critical: #ff858c; --ok-tint: #133324;
  --warning-tint: #3d2f10; --critical-tint: #4d1a20; } }
.ok { --tone: var(--ok); --tint: var(--ok-tint); --fill: #1f9d5b; --on-fill: #fff; }
.warning { --tone: var(--warning); --tint: var(--warning-tint); --fill: #fbbc2e; --on-fill: #261a00; }
.critical { --tone: var(--critical); --tint: var(--critical-tint); --fill: #cc222e; --on-fill: #fff; }
.neutral, .lost { --tone: var(--soft); --tint: var(--line); --fill: #667285; --on-fill: #fff; }

* { box-sizing: border-box; } [hidden] { display: none !important; }
body { margin: 0; background: var(--ground); color: var(--text); font: 14px/1.45 Inter, system-ui, sans-serif; overflow-wrap: anywhere; }
main { max-width: 100rem; margin: 0 auto; padding: 1rem 1.5rem; }
h1, h2, p, ul, ol, dl, dd, figure { margin: 0; } h2 { font-size: .9375rem; font-weight: 600; }
h2 .soft { margin-left: .4rem; font-size: .8125rem; font-weight: 400; }
a { color: var(--accent); text-decoration: none; } a:hover { text-decoration: underline; }
small { display: block; color: var(--soft); font-size: .75rem; font-weight: 400; }
.soft { color: var(--soft); } .good { color: var(--ok); } .bad { color: var(--critical); }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px; }
.card { min-width: 0; margin-bottom: 1rem; padding: .9rem 1rem; background: var(--card); border: 1px solid var(--line); border-radius: .625rem; }

header { display: flex; flex-wrap: wrap; align-items: center; gap: 0 2rem; padding: 0 max(1.5rem, 50% - 48.5rem); background: var(--card); border-bottom: 1px solid var(--line); }
.brand { display: flex; align-items: center; gap: .5rem; padding: .65rem 0; font-size: 1.125rem; font-weight: 700; }
.brand svg { width: 1.75rem; fill: var(--accent); } .brand circle { fill: none; stroke: var(--accent); stroke-width: 1.8; }
nav { display: flex; gap: 1.5rem; align-self: stretch; } .origin { margin-left: auto; }
nav a { display: flex; align-items: center; padding: .5rem 0; color: var(--soft); font-weight: 500; border-bottom: 2px solid transparent; }
nav [aria-current=page] { color: var(--text); border-color: var(--accent); }

.banner { display: grid; grid-template-columns: auto 1fr auto; align-items: center; gap: .75rem 1.25rem; margin-bottom: 1rem; padding: 1.25rem 1.5rem; border-radius: .625rem; background: var(--fill); color: var(--on-fill); }
.banner.ok { background: var(--tint); color: var(--tone); } .banner.lost { background: repeating-linear-gradient(135deg, #39424f 0 1.5rem, #2c343f 0 3rem); }
.banner svg { width: 3.25rem; fill: none; stroke: currentColor; stroke-width: 1.8; stroke-linecap: round; stroke-linejoin: round; }
.verdict { font-size: .8125rem; font-weight: 700; letter-spacing: .08em; text-transform: uppercase; }
.banner h1 { font-size: clamp(1.2rem, 2.3vw, 2.5rem); line-height: 1.25; font-weight: 650; }
.banner h1 span { display: block; margin-top: .15rem; font-size: max(.9375rem, .62em); font-weight: 600; }
.banner :is(h1, li)::first-letter { text-transform: uppercase; }
.banner h1 + p:not(:empty) { margin-top: .3rem; font-size: .9375rem; }
.banner ul:not(:empty) { margin-top: .5rem; padding-left: 1.1rem; font-weight: 600; } summary { cursor: pointer; }
.banner dl { display: flex; gap: 1.75rem; white-space: nowrap; } .banner dt { font-size: .8125rem; }
.banner dd { font-size: 1.9rem; font-weight: 650; line-height: 1.2; } .banner dd small { display: inline; color: inherit; font-size: 1rem; }
#lost:not([hidden]) + #live { filter: grayscale(1); opacity: .5; } #lost:not([hidden]) + #live .banner { display: none; }

.charts { display: grid; grid-template-columns: repeat(4, 1fr); gap: 0 1rem; } .charts .card { padding-bottom: .4rem; }
.charts h2 { color: var(--soft); font-size: .8125rem; } .figure strong { margin-right: .25rem; font-size: 1.75rem; font-weight: 650; }
.figure .soft { display: inline-block; font-size: .75rem; }
.marked { border-color: var(--critical); background: var(--critical-tint); } .marked strong { color: var(--critical); }
.chart { position: relative; height: 112px; margin: 0 -.6rem; overflow: hidden; }
.tip:not(:empty) { position: absolute; top: 0; right: .6rem; padding: 0 .4rem; border-radius: .25rem; background: var(--text); color: var(--card); font-size: .75rem; white-space: pre; pointer-events: none; }

.columns { display: grid; grid-template-columns: minmax(0, 1fr) 19rem; gap: 0 1rem; align-items: start; }
.flush { padding: 0; overflow-x: auto; } .flush h2 { padding: .8rem 1rem .3rem; }
table { width: 100%; border-collapse: collapse; } th, td { padding: .45rem .6rem; text-align: left; }
tr > :first-child { padding-left: 1rem; } tr > :last-child { padding-right: 1rem; }
thead th { color: var(--soft); font-size: .75rem; font-weight: 500; } tbody tr { border-top: 1px solid var(--line); }
tbody th { width: 21%; min-width: 8rem; font-weight: 600; } .state { min-width: 9rem; }
.number, .action { width: 1%; text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums; } td.number { min-width: 4rem; }
.action { font-size: .8125rem; } .pool { background: var(--ground); font-weight: 600; }
tr.warning, tr.critical { background: var(--tint); box-shadow: inset 5px 0 var(--fill); }
tr:not(.ok) .state small { color: var(--tone); font-size: .8125rem; font-weight: 600; }
.badge { display: inline-block; padding: .1rem .5rem; border-radius: .3rem; background: var(--fill); color: var(--on-fill); font-size: .75rem; font-weight: 700; letter-spacing: .03em; white-space: nowrap; }
.badge.ok { background: var(--tint); color: var(--tone); } .since { color: var(--soft); font-size: .8125rem; font-weight: 400; white-space: nowrap; }
.key { display: inline-block; width: .6rem; height: .6rem; margin-right: .45rem; border-radius: .15rem; background: var(--own); }
.bar { display: block; width: 3.5rem; height: .25rem; margin: .15rem 0 0 auto; border-radius: .15rem; background: #8883; }
.bar i { display: block; height: 100%; border-radius: inherit; background: var(--own); }
.map { display: grid; grid-template-columns: repeat(auto-fit, minmax(12rem, 1fr)); gap: .75rem 1.5rem; } .map h2 { margin-bottom: .35rem; font-size: .8125rem; }
.map p { display: flex; flex-wrap: wrap; gap: 3px; } .map i { width: 1.5rem; height: 1.5rem; border-radius: .25rem; background: var(--fill); } .map .ok { opacity: .45; }
.events h2 + p { margin-top: .4rem; } .events ol { max-height: 36rem; margin-top: .4rem; padding: 0; overflow-y: auto; list-style: none; }
.events li { position: relative; padding: .35rem 0 .35rem 1.1rem; font-size: .8125rem; } .events time { display: block; color: var(--soft); font-size: .75rem; }
.events li::before { content: ""; position: absolute; left: 0; top: .65rem; width: .55rem; height: .55rem; border-radius: 50%; background: var(--fill); }

.pair { display: grid; grid-template-columns: 3fr 2fr; gap: 0 1rem; align-items: start; } .narrow { max-width: 56rem; margin-inline: auto; }
.alert { border-color: var(--critical); background: var(--critical-tint); } .alert ul { padding-left: 1.1rem; }
form, .choice div { display: flex; flex-wrap: wrap; align-items: center; gap: .5rem; } form { margin: .6rem 0; }
.choice { padding-bottom: .6rem; border-bottom: 1px solid var(--line); } .choice div { min-width: 14rem; } .choice p { flex: 1 1 18rem; }
input, textarea, button { padding: .45rem .75rem; border: 1px solid var(--line); border-radius: .4rem; background: var(--ground); color: inherit; font: inherit; }
#went, #key { flex: 1 1 14rem; min-width: 0; max-width: 36rem; } [type=number] { width: 5.5rem; }
.filter { display: flex; align-items: center; gap: .4rem; color: var(--soft); white-space: nowrap; } .filter input { width: 7rem; color: var(--text); }
::placeholder { color: var(--soft); opacity: .85; }
button { border-color: transparent; background: var(--accent); color: var(--card); font-weight: 600; cursor: pointer; }
textarea, pre { width: 100%; font: .8125rem/1.5 ui-monospace, monospace; } pre { white-space: pre-wrap; }
.answer, .notice { margin: .75rem 0; padding-left: .75rem; border-left: 3px solid var(--accent); } .answer { font-weight: 600; }
.card dl { display: grid; grid-template-columns: max-content 1fr; gap: .2rem 1rem; } .card dt { color: var(--soft); }

.sequence { margin-top: 1rem; padding-top: .75rem; border-top: 1px solid var(--line); overflow-x: auto; } figcaption { margin-bottom: .6rem; font-weight: 600; }
.step { display: grid; grid-template-columns: 6.5rem minmax(calc(var(--lanes) * 3.2rem), 5fr) 2fr; align-items: start; color: var(--accent); }
.step.response { color: var(--ok); } .step.failure, .step.failure p { color: var(--critical); }
.step time, .step p { padding-top: 1rem; color: var(--soft); font-size: .75rem; font-variant-numeric: tabular-nums; }
.heads { display: grid; grid-template-columns: repeat(var(--lanes), minmax(0, 1fr)); }
.heads b { margin: 0 3%; padding: .3rem .1rem; border: 1px solid var(--line); border-radius: .4rem; background: var(--ground); color: var(--text); font-size: .8125rem; font-weight: 600; text-align: center; }
.lanes { position: relative; align-self: stretch; min-height: 2.1rem; background: linear-gradient(90deg, transparent calc(50% - 1px), var(--line) 0 calc(50% + 1px), transparent 0) 0 0 / calc(100% / var(--lanes)); }
.arrow { position: absolute; top: .5rem; left: calc((var(--from) + .5) * 100% / var(--lanes)); width: calc(var(--span) * 100% / var(--lanes)); border-bottom: 2px solid; font-size: .75rem; font-weight: 600; text-align: center; white-space: nowrap; }
.response .arrow { border-bottom-style: dashed; }
.arrow::after { content: ""; position: absolute; bottom: -6px; border: 5px solid transparent; }
.arrow.right::after { right: -6px; border-left: 9px solid; } .arrow.left::after { left: -6px; border-right: 9px solid; }

@media (max-width: 75rem) { .columns, .pair { grid-template-columns: minmax(0, 1fr); } }
@media (max-width: 60rem) { .charts { grid-template-columns: 1fr 1fr; } .banner { grid-template-columns: auto 1fr; } .banner dl { grid-column: 1 / -1; } }
@media (max-width: 46rem) {
  main { padding: .75rem; } header { padding: 0 .75rem; } nav { order: 1; width: 100%; }
  .banner { padding: 1rem; gap: .75rem; align-items: start; } .banner svg { width: 2rem; } .charts { gap: 0 .75rem; }
  #went { flex-basis: 100%; } .filter { flex: 1 1 8rem; } .filter input { flex: 1; width: 0; }
  .card { margin-bottom: .75rem; } .figure .soft, h2 .soft { display: block; margin: 0; }
  thead, td:empty { display: none; } table, tbody { display: block; }
  tbody tr { display: grid; grid-template-columns: repeat(4, 1fr); gap: .4rem .5rem; padding: .6rem 1rem; }
  tbody tr > :is(th, td):is(th, td, .number) { width: auto; min-width: 0; padding: 0; text-align: left; }
  tbody th, .state { grid-column: span 2; } .action { align-self: end; } .bar { margin-left: 0; }
  [data-label]::before { content: attr(data-label); display: block; color: var(--soft); font-size: .6875rem; font-weight: 400; }
  .step { grid-template-columns: minmax(calc(var(--lanes) * 3.2rem), 1fr); } .step > span, .step:not(:nth-of-type(2)) time { display: none; }
  .step time, .step p { order: 1; padding-top: 0; text-align: center; } .heads b { font-size: .6875rem; }
}
`;
