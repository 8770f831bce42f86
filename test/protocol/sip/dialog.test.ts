import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  afterRequest,
  afterResponse,
  buildRequest,
  buildResponse,
  dialogName,
  dialogNameOf,
  dialogOfRequest,
  dialogOfResponse,
  isInOrder,
  requestIn,
  type DialogState,
  type SipMessage,
} from '../../../src/protocol/sip/index.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request, sip } from '../../support/sip-text.ts';
import { requests } from './corpus.ts';
import { mutated } from './mutation.ts';

const recordRoutes = [
  'Record-Route: <sip:p3.example.com;lr>, "P, two" <sip:p2.example.com;lr;x=1>',
  'Record-Route: <sip:p1.example.com;lr>',
];
const invite = parsed(
  request({ cseq: 5, extra: [...recordRoutes, 'Contact: <sip:bob@198.51.100.7:5070>'] }),
);

function responseTo(
  to: SipMessage,
  status: number,
  toTag: string,
  contact = '<sip:alice@192.0.2.9>',
): SipMessage {
  return parsed(buildResponse(to, { status, toTag, headers: [['Contact', contact]] }));
}

function known(dialog: DialogState | undefined): DialogState {
  assert.ok(dialog);
  return dialog;
}

function nameOf({ callId, localTag, remoteTag }: DialogState): string {
  return dialogName(callId, localTag, remoteTag);
}

/** The next request of a dialog as the other side gets it, and the dialog behind it. */
function sent(dialog: DialogState, method: string): { message: SipMessage; dialog: DialogState } {
  const next = requestIn(dialog, method);
  const parts = { ...next.parts, sentBy: 'host.example', branch: 'z9hG4bKnext' };
  return { message: parsed(buildRequest(parts)), dialog: next.dialog };
}

const called = known(dialogOfRequest(invite, 'to1'));
const caller = known(dialogOfResponse(responseTo(invite, 200, 'to1'), 5));

describe('a new dialog', () => {
  it('has the routes in order for the called and reversed for the caller', () => {
    assert.deepEqual(called, {
      callId: 'call-1@client',
      localTag: 'to1',
      remoteTag: 'from1',
      local: '<sip:alice@example.com>;tag=to1',
      remote: '<sip:bob@example.com>;tag=from1',
      target: 'sip:bob@198.51.100.7:5070',
      routes: [
        '<sip:p3.example.com;lr>',
        '"P, two" <sip:p2.example.com;lr;x=1>',
        '<sip:p1.example.com;lr>',
      ],
      sequence: 0,
      remoteSequence: 5,
    });
    assert.deepEqual(caller, {
      callId: 'call-1@client',
      localTag: 'from1',
      remoteTag: 'to1',
      local: called.remote,
      remote: called.local,
      target: 'sip:alice@192.0.2.9',
      routes: called.routes.toReversed(),
      sequence: 5,
      remoteSequence: -1,
    });
  });

  it('goes to the Contact, however that is written', () => {
    const rows: readonly (readonly [contact: string, target: string | undefined])[] = [
      ['Contact: "Bond, James <007>" <sip:b@h:5070;x="a,b">;q=1', 'sip:b@h:5070;x="a,b"'],
      ['m: Bond <sips:b;d=1@h.example>', 'sips:b;d=1@h.example'],
      ['Contact: <sip:[2001:db8::1]:5070;transport=tcp>', 'sip:[2001:db8::1]:5070;transport=tcp'],
      ['Contact: sip:b@h;expires=60', 'sip:b@h'],
      ['Contact:\r\n <sip:b@h>,\r\n <sip:c@h>', 'sip:b@h'],
      ['Contact: *', undefined],
      ['Contact: <tel:+4930123456>', undefined],
      ['Contact: <http://h.example/>', undefined],
      ['Contact: <sip:b@2001:db8::1>', undefined],
      ['Contact: <sip:b @h>', undefined],
      ['Contact: <sip:b@h', undefined],
      ['X-Contact: <sip:b@h>', undefined],
    ];
    for (const [line, target] of rows) {
      const message = parsed(request({ extra: [line] }));
      assert.equal(dialogOfRequest(message, 'x')?.target, target, line);
      const response = parsed(sip(['SIP/2.0 200 OK', 'To: <sip:a@h>;tag=1', line]));
      assert.equal(dialogOfResponse(response, 1)?.target, target, line);
    }
  });

  it('keeps the To tag that a request in it has already', () => {
    const notify = parsed(
      request({ method: 'NOTIFY', toTag: 'mine', extra: ['Contact: <sip:b@h>'] }),
    );
    const dialog = known(dialogOfRequest(notify, 'other'));
    assert.equal(dialog.local, '<sip:alice@example.com>;tag=mine');
    assert.equal(dialogNameOf(notify), nameOf(dialog));
  });

  it('is another one for each fork of the INVITE', () => {
    const [first, second] = ['fork1', 'fork2'].map((tag) =>
      known(dialogOfResponse(responseTo(invite, 200, tag), 5)),
    );
    assert.notEqual(nameOf(first!), nameOf(second!));
    assert.equal(requestIn(second!, 'BYE').parts.to, '<sip:alice@example.com>;tag=fork2');
  });

  it('has a side without tag where a client of RFC 2543 gave none', () => {
    const lines = ['INVITE sip:a@h SIP/2.0', 'From: sip:old@h', 'To: sip:a@h', 'Call-ID: 1'];
    const dialog = known(dialogOfRequest(parsed(sip([...lines, 'Contact: sip:old@h'])), 'new'));
    const bye = parsed(
      sip(['BYE sip:a@h SIP/2.0', 'From: sip:old@h', 'To: sip:a@h;tag=new', 'Call-ID: 1']),
    );
    assert.equal(dialogNameOf(bye), nameOf(dialog));
  });
});

describe('the name of a dialog', () => {
  it('is made of few token characters and differs with each part', () => {
    const names = [
      dialogName('a', 'b', 'c'),
      dialogName('a', 'c', 'b'),
      dialogName('ab', '', 'c'),
      dialogName('a', 'bc', ''),
    ];
    assert.equal(new Set(names).size, names.length);
    for (const name of names) assert.match(name, /^[\w-]{22}$/);
  });

  it('is found again for a Call-ID outside ASCII, which goes back as it came', () => {
    const extra = ['Contact: <sip:b@h>'];
    const dialog = known(dialogOfRequest(parsed(request({ callId: 'gruß@h', extra })), 'to1'));
    assert.equal(dialogNameOf(parsed(request({ callId: 'gruß@h', toTag: 'to1' }))), nameOf(dialog));
    assert.equal(sent(dialog, 'BYE').message.header('Call-ID'), 'gruß@h');
  });
});

describe('a request in a dialog', () => {
  it('goes to the target by the routes, with the next number', () => {
    const { parts, dialog } = requestIn(caller, 'INFO');
    assert.deepEqual(parts, {
      method: 'INFO',
      uri: caller.target,
      routes: caller.routes,
      from: caller.local,
      to: caller.remote,
      callId: caller.callId,
      sequence: 6,
    });
    assert.deepEqual(dialog, { ...caller, sequence: 6 });
    assert.equal(requestIn(dialog, 'BYE').parts.sequence, 7);
  });

  it('has the number of its INVITE when it is an ACK, whatever was sent since', () => {
    assert.equal(requestIn(caller, 'ACK').parts.sequence, 5);
    const reinvited = requestIn(caller, 'INVITE');
    const later = requestIn(reinvited.dialog, 'INFO').dialog;
    const { sequence } = reinvited.parts;
    assert.equal(requestIn({ ...later, sequence }, 'ACK').parts.sequence, 6);
    assert.equal(requestIn(later, 'BYE').parts.sequence, 8);
  });

  it('names a strict router in its Request-URI', () => {
    const routes = ['<sip:old.example.com;x=1>', '<sip:p2;lr>'];
    const { parts } = requestIn({ ...caller, routes }, 'BYE');
    assert.equal(parts.uri, 'sip:old.example.com;x=1');
    assert.deepEqual(parts.routes, ['<sip:p2;lr>', '<sip:alice@192.0.2.9>']);
  });

  it('finds the dialog of the other side, in order, at whichever machine that is', async () => {
    const step = fc.tuple(fc.nat(1), fc.constantFrom('INFO', 'INVITE', 'UPDATE', 'BYE'));
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
        const sides = [caller, called];
        const last: (SipMessage | undefined)[] = [];
        for (const [from, method] of steps) {
          const { message, dialog } = sent(sides[from]!, method);
          const other = JSON.parse(JSON.stringify(sides[1 - from])) as DialogState;
          assert.equal(dialogNameOf(message), nameOf(other));
          assert.equal(isInOrder(other, message), true);
          sides[from] = dialog;
          sides[1 - from] = afterRequest(other, message);
          const older = last[from];
          if (older !== undefined) assert.equal(isInOrder(sides[1 - from]!, older), false);
          last[from] = message;
        }
      }),
      { numRuns: 200 },
    );
  });
});

describe('a request of the other side', () => {
  it('may leave out numbers, as after the death of a machine, but not go back', () => {
    const later = parsed(request({ method: 'INFO', toTag: 'to1', cseq: 90 }));
    assert.equal(isInOrder(called, later), true);
    const dialog = afterRequest(called, later);
    assert.equal(dialog.remoteSequence, 90);
    assert.equal(isInOrder(dialog, parsed(request({ method: 'BYE', cseq: 89 }))), false);
  });

  it('is in order with the number of an INVITE that others passed, when it belongs to that', () => {
    const dialog = { ...called, remoteSequence: 8 };
    for (const method of ['ACK', 'CANCEL']) {
      const late = parsed(request({ method, toTag: 'to1', cseq: 5 }));
      assert.equal(isInOrder(dialog, late), true);
      assert.equal(afterRequest(dialog, late).remoteSequence, 8);
    }
  });
});

describe('the target of a dialog', () => {
  it('is refreshed by requests that may do so', () => {
    for (const [method, target] of [
      ['INVITE', 'sip:new@h'],
      ['UPDATE', 'sip:new@h'],
      ['SUBSCRIBE', 'sip:new@h'],
      ['NOTIFY', 'sip:new@h'],
      ['INFO', called.target],
      ['BYE', called.target],
    ] as const) {
      const message = parsed(request({ method, cseq: 6, extra: ['Contact: <sip:new@h>'] }));
      assert.equal(afterRequest(called, message).target, target, method);
    }
    assert.equal(afterRequest(called, parsed(request({ cseq: 6 }))).target, called.target);
  });

  it('is refreshed by 2xx to these, which leave the routes alone', () => {
    const reinvite = parsed(
      request({ toTag: 'to1', cseq: 6, extra: ['Record-Route: <sip:p;lr>'] }),
    );
    const accepted = responseTo(reinvite, 200, 'to1', '<sip:new@h>');
    assert.deepEqual(afterResponse(caller, accepted), { ...caller, target: 'sip:new@h' });
    const refused = responseTo(reinvite, 488, 'to1', '<sip:new@h>');
    assert.deepEqual(afterResponse(caller, refused), caller);
    const info = parsed(request({ method: 'INFO', toTag: 'to1', cseq: 6 }));
    assert.deepEqual(afterResponse(caller, responseTo(info, 200, 'to1', '<sip:new@h>')), caller);
  });
});

describe('whatever a client sends', () => {
  it('makes no dialog if its Contact has a control character', () => {
    const extra = ['Contact: <sip:a\x0en@198.51.100.7>'];
    assert.equal(dialogOfRequest(parsed(request({ extra })), 'x'), undefined);
  });

  it('makes a dialog whose requests can be written, or none', async () => {
    let made = 0;
    await fc.assert(
      fc.property(mutated(Object.values(requests), 3), (bytes) => {
        let message;
        try {
          message = parsed(bytes);
        } catch {
          return;
        }
        if (message.flaw !== undefined) return;
        const dialog = dialogOfRequest(message, 'x');
        if (dialog === undefined) return;
        made++;
        assert.equal(sent(dialog, 'BYE').message.flaw, undefined);
      }),
      { numRuns: 2_000 },
    );
    assert.ok(made > 100, `only ${made} dialogs`);
  });
});
