import * as layout from '../layout';
import {
  byteAt,
  endOfName,
  EQUALS,
  findDelimiter,
  resultAt,
  SEMICOLON,
  setRange,
  setResult,
} from './bytes';
import { idOf } from './names';

/**
 * Scans parameters up to a quote, comma, angle bracket or white space, and writes the values of those with the IDs
 * `firstId` to `lastId` into consecutive ranges of the result. A parameter without a value gets an empty range.
 *
 * @returns the offset after the parameters, or -1 if a wanted one is repeated or has nothing after its `=`
 */
export function scanParameters(start: i32, firstId: i32, lastId: i32, firstRange: i32): i32 {
  for (let id = firstId; id <= lastId; id++)
    setResult(firstRange + (id - firstId) * 2, layout.absent);
  let at = start;
  while (byteAt(at) === SEMICOLON) {
    const nameEnd = endOfName(at + 1);
    const id = idOf(layout.parameterNames, at + 1, nameEnd);
    at = findDelimiter(nameEnd);
    if (id < firstId || id > lastId || (nameEnd < at && byteAt(nameEnd) !== EQUALS)) continue;
    const range = firstRange + (id - firstId) * 2;
    if (resultAt(range) !== layout.absent || nameEnd + 1 === at) return -1;
    setRange(range, min(nameEnd + 1, at), at);
  }
  return at;
}
