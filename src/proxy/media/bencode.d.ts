/** The package has no types, and those of `@types/bencode` leave out the state of the decoder. */
declare module 'bencode' {
  const bencode: {
    encode(value: object): Uint8Array;
    decode: { (bytes: Uint8Array): unknown; position: number; buffer: () => Uint8Array };
  };
  export = bencode;
}
