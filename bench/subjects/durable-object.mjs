// The web routes of bench/peers/interfaces.mjs for workerd, with one Durable Object for each user.
const userOf = (request) => new URL(request.url).searchParams.get('user');

export default {
  fetch: (request, { USERS }) => USERS.getByName(userOf(request)).fetch(request),
};

export class User {
  #storage;
  #users;
  #onAlarm;

  constructor({ storage }, { USERS }) {
    this.#storage = storage;
    this.#users = USERS;
  }

  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname === '/echo') return this.#echo();
    return Response.json({ result: await this.#result(pathname, request) });
  }

  async alarm() {
    const job = await this.#storage.get('job');
    this.#onAlarm?.(job.length);
  }

  #result(pathname, request) {
    if (pathname === '/count') return this.#count(request);
    if (pathname === '/fetch') return this.#fetchInTurn(request);
    if (pathname === '/alarm') return this.#awaitAlarm(request);
    return this.#storage.get('one').then((one) => one ?? 1);
  }

  async #count(request) {
    const step = await request.json();
    const count = ((await this.#storage.get('count')) ?? 0) + step;
    this.#storage.put('count', count);
    return count;
  }

  async #fetchInTurn(request) {
    const other = this.#users.getByName(`other-${userOf(request)}`);
    let result = 0;
    for (let left = await request.json(); left > 0; left--) {
      const response = await other.fetch('http://bench.invalid/one');
      result += (await response.json()).result;
    }
    return result;
  }

  async #awaitAlarm(request) {
    this.#storage.put('job', await request.text());
    this.#storage.setAlarm(Date.now());
    return new Promise((resolve) => (this.#onAlarm = resolve));
  }

  #echo() {
    const { 0: client, 1: socket } = new WebSocketPair();
    socket.accept();
    socket.addEventListener('message', ({ data }) => socket.send(data));
    return new Response(null, { status: 101, webSocket: client });
  }
}
