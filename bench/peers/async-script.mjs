/* The same decisions after one turn of the event loop, which stands for the response of a service without its cost. */
import { setImmediate } from 'node:timers/promises';
import * as script from './script.mjs';

export const sip = (request) => setImmediate().then(() => script.sip(request));
export const http = (request) => setImmediate().then(() => script.http(request));
