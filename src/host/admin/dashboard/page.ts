import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Answer } from '../route.ts';
import { Html, markup } from './html.ts';
import { rulesScript } from './rules-script.ts';
import { rulesStyle } from './rules-style.ts';
import { script } from './script.ts';
import { style } from './style.ts';

/*
 * The frame of every dashboard page. The style sheets and scripts, uPlot included, are inlined, so the page needs no
 * other route and no internet access. The files are read when this module is loaded, on the first visit.
 */

const tabs = {
  overview: { label: 'Overview', href: './' },
  trace: { label: 'Trace and explain', href: '?tab=trace' },
  rules: { label: 'Rules', href: '?tab=rules' },
} as const;

export interface Frame {
  readonly tab: keyof typeof tabs;
  /** The name of the peer that serves the page. */
  readonly peer: string;
  readonly mayChange: boolean;
  /** The file with the password, if the client can log in with a generated token. */
  readonly tokenFile?: string | undefined;
}

/** Reads a file of uPlot. Browsers turn CRLF into LF before they hash a script, so this function does the same. */
function chartLibrary(file: string): string {
  const url = new URL(import.meta.resolve(`uplot/dist/${file}`));
  return readFileSync(url, 'utf8').replaceAll('\r\n', '\n');
}

const scripts = `${chartLibrary('uPlot.iife.min.js')};${script}`;
const styles = new Html(chartLibrary('uPlot.min.css') + style + rulesStyle);

/** The element that makes the overview draw its charts and refresh itself. */
export const scriptElement = markup`<script>${new Html(scripts)}</script>`;

/** The element that makes the Rules tab check its draft while it is typed. */
export const rulesScriptElement = markup`<script>${new Html(rulesScript)}</script>`;

function hashSource(text: string): string {
  return `'sha256-${createHash('sha256').update(text).digest('base64')}'`;
}

/**
 * The Content-Security-Policy allows only the page's own scripts, because the page shows untrusted text from peers and
 * messages.
 */
const policy = [
  "default-src 'none'",
  "connect-src 'self'",
  "style-src 'unsafe-inline'",
  `script-src ${hashSource(scripts)} ${hashSource(rulesScript)}`,
  "form-action 'self'",
  "frame-ancestors 'none'",
  "base-uri 'none'",
].join('; ');

export function htmlAnswer(status: number, { text }: Html): Answer {
  // With `no-referrer`, browsers send `Origin: null` with a form, which the access check rejects.
  const headers = { 'content-security-policy': policy, 'referrer-policy': 'same-origin' };
  return { status, type: 'text/html; charset=utf-8', body: text, headers };
}

export function page({ tab, peer, mayChange, tokenFile }: Frame, content: Html): Html {
  const login =
    tokenFile === undefined
      ? undefined
      : markup`. <a href="?login">Log in</a> with the password in ${tokenFile}`;
  const links = Object.entries(tabs).map(
    ([name, { label, href }]) =>
      markup`<a href="${href}" aria-current="${name === tab ? 'page' : 'false'}">${label}</a>`,
  );
  return markup`<!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <title>${tabs[tab].label}: ${peer} – Sailring</title>
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <style>${styles}</style>
      </head>
      <body>
        <header>
          <span class="brand"><svg viewBox="0 0 24 24" aria-hidden="true"><circle cx="12" cy="12" r="10.5" /><path d="M13 4.5v10.5H6.5zM14.2 8l3.6 7h-3.6zM7 16.2h10.5l-1.8 2H8.8z" /></svg>Sailring</span>
          <nav>${links}</nav>
          <span class="soft origin">Served by ${peer}${mayChange ? '' : ', read-only'}${login}</span>
        </header>
        <main>${content}</main>
      </body>
    </html>`;
}
