/** The styles of the Rules tab. The editor is a transparent text area above its line numbers and marked lines. */
export const rulesStyle = `
code { font: .8125rem ui-monospace, monospace; }
#in-force summary, .results summary { width: fit-content; margin-top: .25rem; font-size: .8125rem; }
#in-force pre, .difference { max-height: 20rem; margin: .5rem 0 0; padding: .5rem .75rem; overflow: auto; border-radius: .4rem; background: var(--ground); }
.difference > * { display: block; min-height: 1.5em; padding-left: 1.25rem; text-decoration: none; } .difference span { color: var(--soft); }
.difference del { background: var(--critical-tint); } .difference ins { background: var(--ok-tint); }
.difference :is(del, ins)::before { content: "+"; float: left; margin-left: -1rem; font-weight: 700; } .difference del::before { content: "−"; }
.conflict button { margin: .5rem 0 .25rem; } #rejection .card { margin: .5rem 0 0; padding: .45rem .75rem; }
main:has(#no-contact:not([hidden])) #facts > .callout { display: none; }
#workbench { margin: 0; }
.editor { --row: 20px; position: relative; margin-top: .6rem; padding-left: 2.75rem; border: 1px solid var(--line); border-radius: .4rem; background: var(--ground); }
.editor:focus-within { outline: 2px solid var(--accent); }
.editor textarea { position: relative; display: block; padding: 8px; border: 0; border-left: 1px solid var(--line); border-radius: 0; outline: 0; background: none; line-height: var(--row); tab-size: 2; resize: vertical; }
.gutter { position: absolute; inset: 0; overflow: hidden; } #lines { position: relative; margin-top: 8px; }
#numbers { position: relative; width: 2.3rem; margin: 0; color: var(--soft); line-height: var(--row); text-align: right; white-space: pre; }
#marks i { position: absolute; top: calc(var(--at) * var(--row)); width: 100%; height: var(--row); background: var(--tint); box-shadow: inset 4px 0 var(--fill); }
.callout { margin-top: .5rem; padding: .45rem .75rem; border-radius: .4rem; background: var(--tint); }
p.callout, .callout b { color: var(--tone); font-weight: 600; } .callout a { color: inherit; text-decoration: underline; }
#findings { min-height: 2.2rem; } #findings ul { max-height: 16rem; padding: 0; overflow-y: auto; list-style: none; } #findings li:has(a) { cursor: pointer; }
[aria-busy=true] :is(#findings, #routes, #marks) { opacity: .55; transition: opacity .2s .4s; }
.buttons { display: flex; flex-wrap: wrap; align-items: center; gap: .5rem; margin: .75rem 0 .5rem; } .buttons > :last-child { margin-left: auto; }
button.plain { border-color: var(--line); background: var(--ground); color: var(--text); }
.samples { display: grid; grid-template-columns: max-content minmax(0, 1fr); align-items: baseline; gap: .5rem .75rem; }
.samples h2, #routes { grid-column: 1 / -1; } .samples input { font: .8125rem/1.5 ui-monospace, monospace; }
.samples textarea { field-sizing: content; max-height: 12rem; resize: vertical; }
.results { display: grid; grid-template-columns: repeat(auto-fit, minmax(13rem, 1fr)); gap: 0 1.25rem; } .results:has([open]) { grid-template-columns: minmax(0, 1fr); }
.results h3 { margin: .9rem 0 .4rem; padding-bottom: .25rem; border-bottom: 1px solid var(--line); font-size: .875rem; }
.results dl { margin-bottom: .4rem; } .before { color: var(--warning); font-weight: 600; }
`;
