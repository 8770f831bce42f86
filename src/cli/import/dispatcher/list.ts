import type { Rows } from './row.ts';

const fields = /^(\d{1,10})\s+(\S+)(?:\s+(\d+)(?!\S))?(?:\s+(-?\d+)(?!\S))?\s*(.*)$/su;

/** Reads `dispatcher.list`, whose lines are `setid destination [flags [priority [attributes]]]`. */
export function readList(text: string): Rows {
  return text.split('\n').flatMap((written, at): Rows => {
    const line = at + 1;
    const content = written.replace(/(?:^|\s)#.*/su, '').trim();
    if (content === '') return [];
    const [, setid, destination = '', flags, priority, attrs = ''] = fields.exec(content) ?? [];
    if (setid === undefined) {
      const text =
        'expected a set number and a SIP URI, as in "1 sip:192.0.2.21:5060"; begin a comment with #';
      return [{ line, text }];
    }
    if (/^[-+.,\d]/u.test(attrs)) {
      const text = `set ${setid}: expected at most two whole numbers after the URI, the flags and the priority; write attributes as name=value`;
      return [{ line, text }];
    }
    return [{ line, setid, destination, flags, priority, attrs }];
  });
}
