/** V8 copies substrings that are shorter than this instead of pointing into the original string. */
const sliceLengthMin = 13;

/**
 * Returns a copy of a string for long-term storage. In V8, a substring of a message points into the message's header
 * text and keeps all of that text in memory. The copy is made with `join`, which yields a contiguous string; V8
 * compares those faster than slices and concatenations.
 */
export function own<Text extends string>(text: Text): Text {
  return text.length < sliceLengthMin ? text : ([text.charAt(0), text.slice(1)].join('') as Text);
}
