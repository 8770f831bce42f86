import type { Socket } from 'node:net';
import type { Fields } from './points.ts';

/** An action. A field with several values is written as several lines. */
type Action = Readonly<Record<string, string | readonly string[] | undefined>>;

interface Reply {
  readonly response: Fields;
  readonly events: readonly Fields[];
}

/** A client of the Asterisk Manager Interface. The actions that are open when its connection closes never end. */
export class Manager {
  /** Called for each event that does not belong to an action. */
  onEvent: () => void = () => undefined;
  readonly #socket: Socket;
  readonly #open = new Map<string, { received: Fields[]; resolve: (reply: Reply) => void }>();
  #actionCount = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
    let rest = '';
    socket.setEncoding('utf8').on('data', (text: string) => {
      const messages = (rest + text).split('\r\n\r\n');
      rest = messages.pop()!;
      for (const message of messages) this.#receive(fieldsOf(message));
    });
  }

  send(action: Action): Promise<Reply> {
    const id = String(++this.#actionCount);
    const lines = Object.entries({ ...action, ActionID: id }).flatMap(([name, values]) =>
      [values].flat().map((value) => `${name}: ${value}\r\n`),
    );
    this.#socket.write(`${lines.join('')}\r\n`);
    return new Promise((resolve) => void this.#open.set(id, { received: [], resolve }));
  }

  /** A list begins with its response, and ends with an event that only marks its end. */
  #receive(message: Fields): void {
    const { ActionID: id = '', EventList: list } = message;
    const action = this.#open.get(id);
    if (action === undefined) return this.onEvent();
    const [response = message] = action.received;
    if (response['EventList'] === 'start' && list !== 'Complete') {
      action.received.push(message);
      return;
    }
    this.#open.delete(id);
    action.resolve({ response, events: action.received.slice(1) });
  }
}

function fieldsOf(message: string): Fields {
  const entries = message.split('\r\n').map((line) => {
    const [, name = '', value] =
      /^Variable: (.*?)=(.*)$/su.exec(line) ?? /^(.*?): ?(.*)$/su.exec(line) ?? [];
    // Status reports a variable that is not set as "(null)".
    return [name, value === '(null)' ? undefined : value] as const;
  });
  return Object.fromEntries(entries);
}
