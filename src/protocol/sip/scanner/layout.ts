/*
 * The memory that the WebAssembly scanner shares with its caller. Both sides import this file, so it may contain only
 * integer constants.
 */

/** The maximum size of the headers that are scanned. The input is at address 0, so an address is also an offset. */
export const inputBytesMax = 16_384;
/** The maximum number of header lines in a message that is scanned. */
export const linesMax = 128;
/** The maximum number of Route values that are scanned. If there are more, the general parser reads all of them. */
export const routesMax = 8;
/** The gap after the input has room for a terminator and for vector loads beyond it. */
export const resultAddress = inputBytesMax + 64;

/** The kinds of name that the scanner can look up. Lower-case letters of a name match in both cases. */
export const headerNames = 0;
export const methodNames = 1;
export const transportNames = 2;
export const parameterNames = 3;

/** The IDs of the headers whose values are scanned. They equal those in `HeaderId`. */
export const viaHeader = 1;
export const fromHeader = 2;
export const toHeader = 3;
export const callIdHeader = 4;
export const cseqHeader = 5;
export const routeHeader = 7;

/** The ranges of the Via parameters, and those of the Route parameters, are in the order of these IDs. */
export const tagParameter = 1;
export const branchParameter = 2;
export const receivedParameter = 3;
export const rportParameter = 4;
export const lrParameter = 5;
export const bekeyParameter = 6;
export const berouteParameter = 7;
export const besigParameter = 8;

/** The start of a range that the message does not have. */
export const absent = 0;
/** The first number of a field that is missing or has an unusual form, and is left to the general parser. */
export const unscanned = -1;

// The result is an array of 32-bit integers with the following indexes. A range takes two: its start and its end.

export const status = 0;
export const method = 1;
export const uriRange = 2;
export const headersRange = 4;
export const lineCount = 6;
export const repeated = 7;
export const cseqNumber = 8;
export const cseqMethod = 9;
export const fromTagRange = 10;
export const toTagRange = 12;
export const callIdRange = 14;
export const callIdHashLow = 16;
export const callIdHashHigh = 17;
/** 1 if the Request-URI is a well-formed SIP URI, and 0 if that is unknown. */
export const isUriScanned = 18;
export const topVia = 19;
export const secondVia = 32;
export const routeCount = 45;
export const routes = 46;
export const numbersPerRoute = 15;
/** The header lines, in the form of `HeaderIndex.lines`. */
export const lines = routes + routesMax * numbersPerRoute;
/** A header line has its ID, name start, value start, value end and line end. */
export const numbersPerLine = 5;
export const resultNumbers = lines + linesMax * numbersPerLine;

// These indexes are relative to `topVia` or `secondVia`.

export const viaRange = 0;
export const viaTransport = 2;
export const viaHostRange = 3;
export const viaPort = 5;
export const viaParametersStart = 6;
export const viaBranchRange = 7;
export const viaReceivedRange = 9;
export const viaRportRange = 11;

// These indexes are relative to one of the `routes`.

export const routeLine = 0;
/** The range after the comma of the previous value, and including the closing bracket. */
export const routeRange = 1;
export const routeUriStart = 3;
export const routeUserStart = 4;
export const routeHostPortRange = 5;
export const routeLrRange = 7;
export const routeBekeyRange = 9;
export const routeBerouteRange = 11;
export const routeBesigRange = 13;
