/**
 * The browser script of the overview. It draws the charts with uPlot and refreshes the page every two seconds. The peer
 * renders and escapes all HTML; the script only patches the page in place, which keeps the focus, the scroll position
 * and open lists. If a refresh fails or hangs, the script replaces the cluster's state with a warning.
 */
export const script = `
const refreshMs = 2000, hiddenRefreshMs = 15000, timeoutMs = 5000, chartHeight = 112;
const live = document.getElementById('live'), lost = document.getElementById('lost');
const plots = new Map();
const colour = (name) => getComputedStyle(document.body).getPropertyValue('--' + name).trim();
const clock = (ms, timeStyle) => new Date(ms).toLocaleTimeString('en-GB', { timeStyle });
const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 });
const tickStepsMs = [5, 10, 15, 30, 60, 120, 300, 600, 900].map((seconds) => seconds * 1000);
const tickLabels = (plot, ticks, axis, space, stepMs) => ticks.map((ms) => clock(ms, stepMs < 60000 ? 'medium' : 'short'));

function createPlot(box) {
  const { unit } = box.dataset;
  const axis = { stroke: () => colour('soft'), font: '11px ' + getComputedStyle(box).fontFamily, ticks: { show: false } };
  const tip = Object.assign(document.createElement('output'), { className: 'tip' });
  const showTip = ({ cursor: { idx }, data: [times, values] }) => {
    tip.textContent = values?.[idx] == null ? '' : clock(times[idx], 'medium') + '  ' + compact.format(values[idx]) + unit;
  };
  // A value between two gaps has no line, so it is drawn as a point.
  const alone = (values) => [...values.keys()].filter((at) => values[at] != null && values[at - 1] == null && values[at + 1] == null);
  const points = { show: false, size: 4, filter: ({ data }) => alone(data[1]) };
  const plot = new uPlot({
    width: box.clientWidth, height: chartHeight, ms: 1, padding: [8, 26, 0, 0], legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: 'all' } },
    scales: {
      x: { range: () => JSON.parse(box.dataset.series).range },
      y: { range: (_, min, max) => [0, unit === ' %' ? Math.min(100, Math.max(5, max * 1.2)) : Math.max(2, max * 1.2)] },
    },
    axes: [
      { ...axis, size: 22, gap: 4, space: 60, incrs: tickStepsMs, grid: { show: false }, values: tickLabels },
      { ...axis, size: 36, gap: 4, space: 24, grid: { stroke: () => colour('line'), width: 1 }, values: (_, all) => all.map(compact.format) },
    ],
    series: [{}, { stroke: () => colour(box.dataset.colour), fill: () => colour(box.dataset.colour) + '22', width: 2, points }],
    hooks: { setCursor: [showTip] },
  }, [[], []], box);
  box.append(tip);
  new ResizeObserver(() => plot.setSize({ width: box.clientWidth, height: chartHeight })).observe(box);
  return plot;
}

function draw() {
  document.title = live.dataset.title;
  for (const box of live.querySelectorAll('.chart')) {
    if (!plots.has(box)) plots.set(box, createPlot(box));
    const { times, values } = JSON.parse(box.dataset.series);
    plots.get(box).setData([times, values]);
  }
}

function patch(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (name !== 'open' && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  if (plots.has(old)) return;
  const olds = [...old.childNodes], children = [...fresh.childNodes];
  children.forEach((child, at) => (at < olds.length ? patch(olds[at], child) : old.append(child)));
  for (const extra of olds.slice(children.length)) extra.remove();
}

// Elements are patched by position, so a link may belong to another instance after the rows have been sorted again.
function keepingFocus(change) {
  const link = document.activeElement.closest('#live a'), href = link?.href;
  change();
  if (!link || (link.isConnected && link.href === href)) return;
  link.blur();
  [...live.querySelectorAll('a')].find((each) => each.href === href)?.focus();
}

async function fetchLive() {
  // A relative URL would inherit a password from the address bar, which fetch rejects.
  const url = location.origin + location.pathname + '?part=live';
  const response = await fetch(url, { signal: AbortSignal.timeout(timeoutMs) });
  if (!response.ok) throw new Error('the response was HTTP ' + response.status);
  const fresh = new DOMParser().parseFromString(await response.text(), 'text/html').getElementById('live');
  if (fresh === null) throw new Error('the response was not the dashboard');
  return fresh;
}

function showLost(error) {
  const causes = { TimeoutError: 'no response within ' + timeoutMs / 1000 + ' s', TypeError: 'the connection failed' };
  lost.querySelector('h1').textContent = 'This page has lost contact with ' + live.dataset.peer + ': ' + (causes[error.name] ?? error.message);
  document.getElementById('lost-advice').textContent = 'The figures below are from ' + clock(updatedAtMs, 'medium') +
    '. The page keeps trying. To see the cluster now, open the dashboard of another peer.';
  document.title = 'No contact with ' + live.dataset.peer + ' – Sailring';
  lost.hidden = false;
}

let updatedAtMs = Date.now(), timer, isRefreshing = false;
async function refresh() {
  if (isRefreshing) return;
  isRefreshing = true;
  clearTimeout(timer);
  try {
    const fresh = await fetchLive();
    keepingFocus(() => patch(live, fresh));
    updatedAtMs = Date.now();
    lost.hidden = true;
    draw();
  } catch (error) {
    showLost(error);
  }
  isRefreshing = false;
  timer = setTimeout(refresh, document.hidden ? hiddenRefreshMs : refreshMs);
}

timer = setTimeout(refresh, refreshMs);
document.addEventListener('visibilitychange', refresh);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', draw);
draw();
`;
