# What a peer makes of requests that two readers could understand differently. Each file is exactly
# what the client sends.
#
# verdict   refused S      no request; one answer of status S, then the connection is closed
#           broken S       the body proves unreadable when its head has already gone up: the answer is S,
#                          the connection is closed, and the upstream server sees no end of that request
#           one request    exactly this one; the connection goes on
#           pipelined N    N requests, answered in order; the connection goes on
#           ..., closed    and nothing behind is read
#           ..., refused S and what follows is refused
#           waits          nothing is complete yet
# code      the fault that is counted
# upstream  method, target and body of the requests as the upstream server must see them
# host      Host as it must see it
# without   headers and trailers it must not see; with a leading -: trailers alone
# with      headers it must see all the same
# unjudged  a method that the upstream server's parser does not know: looked at byte by byte
# todo      what is not so yet

- file: both-blank-before-colon.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a blank before the colon hides the name from some (RFC 9112 section 5.1)

- file: both-cl-te.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: 'CL.TE: a reader of the length takes the second request for the body, a reader of the coding serves it (RFC 9112 section 6.1)'

- file: both-coding-and-length.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: coding and length (RFC 9112 section 6.1)

- file: both-coding-inside-fold.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a coding that is the fold of another field (RFC 9112 section 5.2)

- file: both-empty-coding.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: a coding line without a coding beside a length (RFC 9112 section 6.1)

- file: both-folded-coding.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a folded coding beside a length (RFC 9112 section 5.2)

- file: both-hidden-behind-cr.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a coding behind a bare CR (RFC 9112 section 2.2)

- file: both-hidden-behind-line-feed.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a coding behind a bare LF is a field to some and a value to others (RFC 9112 section 2.2)

- file: both-http-1-0.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: 'HTTP/1.0 knows no coding: readers disagree (RFC 9112 section 6.1)'

- file: both-identity.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: identity is no coding any more; to old readers the length counts, to others nothing does (RFC 9112 section 6.1)

- file: both-in-a-get.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: the method does not matter (RFC 9112 section 6.1)

- file: both-length-and-an-unknown-coding.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: length and an unknown coding (RFC 9112 section 6.1)

- file: both-length-and-coding.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: length and coding (RFC 9112 section 6.1)

- file: both-line-feed-before-colon.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a line feed between name and colon (RFC 9112 section 2.2)

- file: both-nul-behind-coding.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: C strings end at the NUL (RFC 9112 section 5.5)

- file: both-tab-before-coding.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: a tab before the coding hides it from readers that expect a space (RFC 9112 section 5.1)

- file: both-te-cl.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: 'TE.CL: a reader of the length serves what the coding calls a chunk (RFC 9112 section 6.1)'

- file: both-vertical-tab.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: some trim a vertical tab, others do not know the coding (RFC 9112 section 5.5)

- file: both-zero-length.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: a length of 0 is a length too (RFC 9112 section 6.1)

- file: chunk-8-bit.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a digit of Latin-1 (RFC 9112 section 7.1)

- file: chunk-8-bit-extension.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: 8 bits in an extension (RFC 9112 section 7.1)

- file: chunk-blank-before-extension.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a blank before an extension, allowed once and abused since (RFC 9112 section 7.1)

- file: chunk-blank-before-the-size.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a blank before the size (RFC 9112 section 7.1)

- file: chunk-blank-behind-the-size.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a blank behind the size (RFC 9112 section 7.1)

- file: chunk-capital-digits.raw
  verdict: one request
  upstream: ['POST / 0123456789']
  why: capital digits (RFC 9112 section 7.1)

- file: chunk-comma.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a comma (RFC 9112 section 7.1)

- file: chunk-cr-lf-cr.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: CR CR LF (RFC 9112 section 7.1)

- file: chunk-data-cr-cr-lf.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: CR CR LF behind the data (RFC 9112 section 7.1)

- file: chunk-data-ended-by-cr-alone.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: data ended by CR alone (RFC 9112 section 7.1)

- file: chunk-data-ended-by-lf.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: data ended by LF (RFC 9112 section 7.1)

- file: chunk-data-longer-than-its-size.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: data longer than its size (RFC 9112 section 7.1)

- file: chunk-data-shorter.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: data shorter than its size (RFC 9112 section 7.1)

- file: chunk-dot.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a fraction (RFC 9112 section 7.1)

- file: chunk-empty-extension.raw
  verdict: one request
  upstream: ['POST / abc']
  why: an extension without a name is dropped like others (RFC 9112 section 7.1.1)

- file: chunk-extension.raw
  verdict: one request
  upstream: ['POST / abc']
  why: an extension (RFC 9112 section 7.1)

- file: chunk-extension-line-feed-smuggled.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: 'TERM.EXT: an LF ends the size line for some (RFC 9112 section 7.1.1)'

- file: chunk-extension-open-quote.raw
  verdict: one request
  upstream: ['POST / abc']
  why: a quote hides no CRLF (RFC 9112 section 7.1.1)

- file: chunk-extension-that-hides-cr.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: an extension that hides CR (RFC 9112 section 7.1)

- file: chunk-extension-that-hides-lf.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: an extension that hides LF (RFC 9112 section 7.1)

- file: chunk-extension-value.raw
  verdict: one request
  upstream: ['POST / abc']
  why: extensions end here (RFC 9112 section 7.1.1)

- file: chunk-g.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: no hexadecimal digit (RFC 9112 section 7.1)

- file: chunk-hexadecimal-prefix.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a hexadecimal prefix (RFC 9112 section 7.1)

- file: chunk-leading-zeros.raw
  verdict: one request
  upstream: ['POST / abc']
  why: leading zeros (RFC 9112 section 7.1)

- file: chunk-length-inside.raw
  verdict: one request
  upstream: ["POST / Content-Length: 5\r\n"]
  why: a field inside a chunk is data (RFC 9112 section 7.1)

- file: chunk-letter-h.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a suffix (RFC 9112 section 7.1)

- file: chunk-looks-like-an-end.raw
  verdict: one request
  upstream: ["POST / 0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: evil\r\n\r\n"]
  why: what looks like an end inside a chunk is data (RFC 9112 section 7.1)

- file: chunk-max-64-bit.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: '-1 in 64 bits (RFC 9112 section 7.1)'

- file: chunk-negative-size.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a negative size (RFC 9112 section 7.1)

- file: chunk-negative-zero.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: minus zero (RFC 9112 section 7.1)

- file: chunk-no-crlf-behind-data.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: no CRLF behind the data (RFC 9112 section 7.1)

- file: chunk-no-size.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: no size (RFC 9112 section 7.1)

- file: chunk-no-size-but-extension.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: an extension without a size (RFC 9112 section 7.1)

- file: chunk-nul.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a NUL behind the size (RFC 9112 section 7.1)

- file: chunk-nul-in-extension.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a NUL in an extension (RFC 9112 section 7.1)

- file: chunk-pieces.raw
  verdict: one request
  upstream: ['POST / abc']
  why: one body however it is cut (RFC 9112 section 7.1)

- file: chunk-seventeen-zeros.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: more digits than a size needs (RFC 9112 section 7.1)

- file: chunk-sign.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a sign (RFC 9112 section 7.1)

- file: chunk-size-ended-by-lf.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a size ended by LF (RFC 9112 section 7.1)

- file: chunk-size-that-wraps-2-64.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a size that wraps 2^64 (RFC 9112 section 7.1)

- file: chunk-spill.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: 'two bytes behind the data that are no CRLF: some skip any two (RFC 9112 section 7.1)'

- file: chunk-tab.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a tab behind the size (RFC 9112 section 7.1)

- file: chunk-two-zero-terms.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: a last chunk with LF alone (RFC 9112 section 7.1)

- file: chunk-underscore.raw
  verdict: broken 400
  code: HTTP_CHUNK_INVALID
  why: an underscore, a digit separator in some languages (RFC 9112 section 7.1)

- file: coding-blank-inside.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a blank inside the coding (RFC 9112 section 6.1)

- file: coding-blanks-behind.raw
  verdict: one request
  upstream: ['POST / abc']
  why: blanks behind a value do not count (RFC 9112 section 5.1)

- file: coding-bracket-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: brackets in a name (RFC 9112 section 5.1)

- file: coding-chunked-cow-lines.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked is not the last coding (RFC 9112 section 6.3)

- file: coding-chunked-identity-list.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked is not the last coding (RFC 9112 section 6.3)

- file: coding-chunked-in-capitals.raw
  verdict: one request
  upstream: ['POST /']
  why: chunked in capitals (RFC 9112 section 6.1)

- file: coding-chunked-then-gzip.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked, then gzip (RFC 9112 section 6.1)

- file: coding-chunked-then-identity.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked, then identity (RFC 9112 section 6.1)

- file: coding-chunked-then-identity-lines.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: 'TE.TE: which of two lines counts (RFC 9112 section 6.1)'

- file: coding-chunked-twice-blank.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a list without a comma (RFC 9112 section 6.1)

- file: coding-chunked-twice-in-a-list.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked twice in a list (RFC 9112 section 6.1)

- file: coding-chunked-twice-in-two-lines.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked twice in two lines (RFC 9112 section 6.1)

- file: coding-coding-in-http-1-0.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: coding in HTTP/1.0 (RFC 9112 section 6.1)

- file: coding-colon-twice.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a second colon belongs to the value (RFC 9112 section 6.1)

- file: coding-comma-before.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: an empty element, which some skip (RFC 9112 section 6.1)

- file: coding-content-encoding-is-not-it.raw
  verdict: one request
  upstream: ['POST / abc']
  why: Content-Encoding frames nothing (RFC 9110 section 8.4)

- file: coding-cow-chunked.raw
  verdict: refused 501
  code: HTTP_CODING_UNSUPPORTED
  why: an unknown coding before chunked (RFC 9112 section 6.1)

- file: coding-delete-chunked.raw
  verdict: one request
  upstream: ['DELETE /a abc']
  why: a DELETE with chunks (RFC 9110 section 9.3.5)

- file: coding-duplicate-other-case.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: chunked twice is chunked once or twice (RFC 9112 section 7.1)

- file: coding-empty-coding.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: an empty coding (RFC 9112 section 6.1)

- file: coding-empty-element-before-chunked.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: an empty element before chunked (RFC 9112 section 6.1)

- file: coding-empty-element-behind-chunked.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: an empty element behind chunked (RFC 9112 section 6.1)

- file: coding-get-chunked.raw
  verdict: one request
  upstream: ['GET / abc']
  why: a GET with chunks (RFC 9110 section 9.3.1)

- file: coding-gzip-then-chunked.raw
  verdict: refused 501
  code: HTTP_CODING_UNSUPPORTED
  why: gzip, then chunked (RFC 9112 section 6.1)

- file: coding-identity-alone.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a request that does not end with chunked has no end (RFC 9112 section 6.3)

- file: coding-identity-then-chunked.raw
  verdict: refused 501
  code: HTTP_CODING_UNSUPPORTED
  why: identity, then chunked (RFC 9112 section 6.1)

- file: coding-identity-then-chunked-lines.raw
  verdict: refused 501
  code: HTTP_CODING_UNSUPPORTED
  why: chunked is last, what is before it is not known here (RFC 9112 section 6.1)

- file: coding-kelvin-sign.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: the Kelvin sign in lower case is a k, in Unicode (RFC 9112 section 6.1)

- file: coding-lone-chunked.raw
  verdict: one request
  upstream: ['POST / abc']
  why: a lone chunked (RFC 9112 section 6.1)

- file: coding-long-s.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: letters of more than one byte (RFC 9112 section 6.1)

- file: coding-name-underscore.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [transfer_encoding]
  why: 'the name differs, but CGI and similar interfaces treat it as the same, so the length counts and the other header is removed (RFC 9112 section 5.1)'

- file: coding-newline-in-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a name over two lines (RFC 9112 section 5)

- file: coding-no-blank.raw
  verdict: one request
  upstream: ['POST / abc']
  why: no blank is needed (RFC 9112 section 5)

- file: coding-no-break-space-behind-chunked.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a no-break space behind chunked (RFC 9112 section 6.1)

- file: coding-nul-inside.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL inside the coding (RFC 9112 section 5.5)

- file: coding-options-chunked.raw
  verdict: one request
  upstream: ['OPTIONS * abc']
  why: an OPTIONS with chunks (RFC 9110 section 9.3.7)

- file: coding-parameter-of-chunked.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a parameter of chunked (RFC 9112 section 6.1)

- file: coding-quoted-coding.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: a quoted coding (RFC 9112 section 6.1)

- file: coding-quoted-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: quotes around a name (RFC 9112 section 5.1)

- file: coding-single-quotes.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: quotes are part of the name (RFC 9112 section 6.1)

- file: coding-tab-before.raw
  verdict: one request
  upstream: ['POST / abc']
  why: 'a tab is a blank: alone it hides nothing (RFC 9112 section 5.1)'

- file: coding-te-is-not-it.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [te]
  why: TE says what the client can read, not how it sends (RFC 9110 section 10.1.4)

- file: coding-unknown-coding.raw
  verdict: refused 400
  code: HTTP_CODING_INVALID
  why: an unknown coding (RFC 9112 section 6.1)

- file: connection-1-0-kept.raw
  verdict: pipelined 2
  upstream: ['GET /a', 'GET /b']
  why: HTTP/1.0 that asks to be kept (RFC 9112 section 9.3)

- file: connection-1-0-smuggled.raw
  verdict: one request, closed
  upstream: ['GET /a']
  why: HTTP/1.0 ends with its first request (RFC 9112 section 9.3)

- file: connection-close-and-keep.raw
  verdict: one request, closed
  upstream: ['GET /']
  why: close wins and what follows is not read (RFC 9112 section 9.3)

- file: connection-close-hidden.raw
  verdict: one request, closed
  upstream: ['GET /']
  why: close wins wherever it stands (RFC 9112 section 9.6)

- file: connection-names-coding.raw
  verdict: one request
  upstream: ['POST / abc']
  why: framing is made anew from the body, whatever Connection names (RFC 9110 section 7.6.1)

- file: connection-names-forwarded.raw
  verdict: one request
  upstream: ['GET /']
  without: [x-real-ip, connection]
  with: [x-forwarded-for]
  why: what peers write is not removed on demand (RFC 9110 section 7.6.1)

- file: connection-names-host.raw
  verdict: one request
  upstream: ['GET /']
  host: 'a'
  why: without Host it would be another request (RFC 9110 section 7.6.1)

- file: connection-names-length.raw
  verdict: one request
  upstream: ['POST / abc']
  why: framing is made anew from the body, whatever Connection names (RFC 9110 section 7.6.1)

- file: connection-names-marks.raw
  verdict: one request
  upstream: ['GET /']
  with: [proxy-beroute, via]
  why: the peer's own mark stays (RFC 9110 section 7.6.1)

- file: connection-nul.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL in an option (RFC 9112 section 5.5)

- file: connection-proxy-connection.raw
  verdict: one request
  upstream: ['GET /']
  without: [proxy-connection, keep-alive]
  why: 'never was a standard: overlooked and dropped (RFC 9112 section C.2.2)'

- file: expect-both-framings.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: an expectation excuses no framing (RFC 9112 section 6.1)

- file: expect-capitals.raw
  verdict: one request
  upstream: ['POST / abc']
  why: the expectation knows no case (RFC 9110 section 10.1.1)

- file: expect-empty.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: 'no expectation: readers disagree whether to wait for 100 (RFC 9110 section 10.1.1)'

- file: expect-get-with-body.raw
  verdict: one request
  upstream: ["GET / GET /smuggled HTTP/1.1\r\nHost: evil\r\n\r\n"]
  why: a GET with a body that looks like a request (RFC 9110 section 10.1.1)

- file: expect-http-1-0.raw
  verdict: one request, closed
  upstream: ['POST / abc']
  why: HTTP/1.0 knows no expectation (RFC 9110 section 10.1.1)

- file: expect-line-feed.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: an expectation behind an LF (RFC 9112 section 2.2)

- file: expect-list.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: 'a list: readers disagree whether to wait for 100 (RFC 9110 section 10.1.1)'

- file: expect-other.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: 'another beside: readers disagree whether to wait for 100 (RFC 9110 section 10.1.1)'

- file: expect-parameter.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: 'a parameter: readers disagree whether to wait for 100 (RFC 9110 section 10.1.1)'

- file: expect-prefix.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: 'a word before: readers disagree whether to wait for 100 (RFC 9110 section 10.1.1)'

- file: expect-quotes.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: 'quotes: readers disagree whether to wait for 100 (RFC 9110 section 10.1.1)'

- file: expect-two-different.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: the first or the second (RFC 9110 section 10.1.1)

- file: expect-unknown-expectation.raw
  verdict: refused 417
  code: HTTP_EXPECTATION_UNSUPPORTED
  why: an unknown expectation (RFC 9110 section 10.1.1)

- file: expect-with-body.raw
  verdict: one request
  upstream: ['POST / abc']
  why: the client need not wait (RFC 9110 section 10.1.1)

- file: expect-without-body.raw
  verdict: one request
  upstream: ['GET /']
  why: nothing to continue (RFC 9110 section 10.1.1)

- file: field-8-bit-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: an 8-bit name (RFC 9112 section 5.1)

- file: field-8-bit-value-passes.raw
  verdict: one request
  upstream: ['GET /']
  why: an 8-bit value passes (RFC 9112 section 5)

- file: field-blank-before-the-colon.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a blank before the colon (RFC 9112 section 5.1)

- file: field-blank-before-the-first-header.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a blank before the first header (RFC 9112 section 5.1)

- file: field-control-character-in-the-value.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a control character in the value (RFC 9112 section 5.1)

- file: field-del-in-the-value.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a DEL in the value (RFC 9112 section 5.1)

- file: field-empty-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: an empty name (RFC 9112 section 5.1)

- file: field-empty-value-passes.raw
  verdict: one request
  upstream: ['GET /']
  why: an empty value passes (RFC 9112 section 5)

- file: field-folded-coding.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a folded coding (RFC 9112 section 5.1)

- file: field-folded-line.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a folded line (RFC 9112 section 5.1)

- file: field-form-feed-behind-the-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a form feed behind the name (RFC 9112 section 5.1)

- file: field-line-without-colon.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a line without colon (RFC 9112 section 5.1)

- file: field-nul-in-the-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL in the name (RFC 9112 section 5.1)

- file: field-nul-in-the-value.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL in the value (RFC 9112 section 5.1)

- file: field-separator-in-the-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a separator in the name (RFC 9112 section 5.1)

- file: field-tab-before-the-colon.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a tab before the colon (RFC 9112 section 5.1)

- file: field-tab-inside-the-value-passes.raw
  verdict: one request
  upstream: ['GET /']
  why: a tab inside the value passes (RFC 9112 section 5)

- file: field-vertical-tab-before-chunked.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a vertical tab before chunked (RFC 9112 section 5.1)

- file: host-8-bit.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 8-bit letters (RFC 9112 section 3.2)

- file: host-backslash.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a backslash (RFC 9112 section 3.2)

- file: host-blank-before-colon.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a blank before the colon (RFC 9112 section 5.1)

- file: host-blank-in-host.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a blank in Host (RFC 9112 section 3.2)

- file: host-bracket-behind.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'an address in the middle: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-bracket-empty.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'no address: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-bracket-letters.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'brackets around a name: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-bracket-open.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'a bracket that is not closed: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-brackets-angle.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: angle brackets (RFC 9112 section 3.2)

- file: host-control.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a control character (RFC 9112 section 5.5)

- file: host-empty.raw
  verdict: one request
  upstream: ['GET /']
  host: ''
  why: an empty Host is valid (RFC 9112 section 3.2)

- file: host-first-blank.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: 'a blank before the first field: some skip the line, some read it (RFC 9112 section 2.2)'

- file: host-folded.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a folded Host (RFC 9112 section 5.2)

- file: host-fragment.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a fragment (RFC 9112 section 3.2)

- file: host-ipv6-host.raw
  verdict: one request
  upstream: ['GET /']
  why: an IPv6 Host (RFC 9112 section 3.2)

- file: host-letters-behind-address.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'letters behind an address: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-list-of-hosts.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a list of Hosts (RFC 9112 section 3.2)

- file: host-no-host.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: no Host (RFC 9112 section 3.2)

- file: host-no-host-in-http-1-0.raw
  verdict: one request, closed
  upstream: ['GET /']
  why: no Host in HTTP/1.0 (RFC 9112 section 3.2)

- file: host-no-name.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'a port without a host: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-nul.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL (RFC 9112 section 5.5)

- file: host-path-in-host.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a path in Host (RFC 9112 section 3.2)

- file: host-port.raw
  verdict: one request
  upstream: ['GET /']
  host: 'a.example:8080'
  why: host and port (RFC 9112 section 3.2)

- file: host-port-letters.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'a port that is no number: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-port-sign.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'a signed port: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-query.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a query (RFC 9112 section 3.2)

- file: host-quotes.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: quotes (RFC 9112 section 3.2)

- file: host-scheme.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a scheme (RFC 9112 section 3.2)

- file: host-tab-before.raw
  verdict: one request
  upstream: ['GET /']
  host: 'a'
  why: a tab is a blank (RFC 9112 section 5.1)

- file: host-tab-inside.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a tab inside (RFC 9112 section 3.2)

- file: host-two-equal-hosts.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: two equal Hosts (RFC 9112 section 3.2)

- file: host-two-hosts.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: two Hosts (RFC 9112 section 3.2)

- file: host-two-in-1-0.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: two Hosts in HTTP/1.0 (RFC 9112 section 3.2)

- file: host-two-ports.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: 'two ports: routing and application would read another host (RFC 9112 section 3.2)'

- file: host-userinfo-in-host.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: userinfo in Host (RFC 9112 section 3.2)

- file: host-vertical-tab.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a vertical tab (RFC 9112 section 5.5)

- file: host-x-host.raw
  verdict: one request
  upstream: ['GET /']
  host: 'a'
  without: [x-forwarded_host]
  why: a stranger may not say which host was meant (RFC 7239 section 8.1)

- file: length-apostrophe.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a digit separator (RFC 9112 section 6.2)

- file: length-beyond-2-53.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: beyond 2^53 (RFC 9112 section 6.3)

- file: length-beyond-2-64.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: beyond 2^64 (RFC 9112 section 6.3)

- file: length-blank-inside.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a blank inside (RFC 9112 section 6.3)

- file: length-blank-name.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a blank inside the name (RFC 9112 section 5.1)

- file: length-blanks-around-the-length.raw
  verdict: one request
  upstream: ['POST / abc']
  why: blanks around the length (RFC 9112 section 6.2)

- file: length-delete-with-body.raw
  verdict: one request
  upstream: ['DELETE /a abc']
  why: a DELETE with a body (RFC 9110 section 9.3.5)

- file: length-different-list.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a list of different lengths (RFC 9112 section 6.2)

- file: length-digits-of-another-script.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: digits of another script (RFC 9112 section 6.3)

- file: length-empty-and-three.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: an empty length and another (RFC 9112 section 6.3)

- file: length-empty-length.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: an empty length (RFC 9112 section 6.3)

- file: length-exponent.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: an exponent (RFC 9112 section 6.3)

- file: length-folded.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a folded length (RFC 9112 section 5.2)

- file: length-form-feed.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a form feed, which some trim (RFC 9112 section 6.2)

- file: length-four-hundred-digits.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: 400 digits (RFC 9112 section 6.2)

- file: length-fraction.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a fraction (RFC 9112 section 6.3)

- file: length-full-width.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a full-width digit (RFC 9112 section 6.2)

- file: length-get-with-body.raw
  verdict: one request
  upstream: ["GET /a GET /smuggled HTTP/1.1\r\nHost: evil\r\n\r\n"]
  why: 'the body of a GET means nothing but is a body: not the next request (RFC 9110 section 9.3.1)'

- file: length-head-with-body.raw
  verdict: one request
  upstream: ['HEAD /a abc']
  why: a HEAD with a body (RFC 9110 section 9.3.2)

- file: length-hexadecimal-length.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a hexadecimal length (RFC 9112 section 6.3)

- file: length-http-1-0.raw
  verdict: one request, closed
  upstream: ['POST / abc']
  why: a length ends the body in HTTP/1.0 too (RFC 9112 section 6.2)

- file: length-leading-comma.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a list with an empty element (RFC 9112 section 6.2)

- file: length-leading-zeros-are-digits.raw
  verdict: one request
  upstream: ['POST / abc']
  why: leading zeros are digits (RFC 9112 section 6.2)

- file: length-length-zero.raw
  verdict: one request
  upstream: ['POST /']
  why: length zero (RFC 9112 section 6.2)

- file: length-list-of-equal-lengths.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a list of equal lengths (RFC 9112 section 6.3)

- file: length-minus-sign.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a minus sign (RFC 9112 section 6.3)

- file: length-name-control.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a control character before the name (RFC 9112 section 5.1)

- file: length-name-dash.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: another dash in the name (RFC 9112 section 5.1)

- file: length-name-in-another-case.raw
  verdict: one request
  upstream: ['POST / abc']
  why: a name in another case (RFC 9112 section 6.2)

- file: length-name-no-break-space.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a no-break space behind the name (RFC 9112 section 5.1)

- file: length-name-nul.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL behind the name (RFC 9112 section 5.1)

- file: length-name-underscore.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [content_length]
  why: the name differs, but CGI and similar interfaces treat it as the same (RFC 3875 section 4.1.18)

- file: length-nan.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: no number (RFC 9112 section 6.2)

- file: length-negative-zero.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: minus zero (RFC 9112 section 6.2)

- file: length-no-break-space.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a no-break space, which some trim (RFC 9112 section 6.2)

- file: length-nul.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a NUL, where C strings end (RFC 9112 section 6.2)

- file: length-octal.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: an octal prefix (RFC 9112 section 6.2)

- file: length-options-with-body.raw
  verdict: one request
  upstream: ['OPTIONS /a abc']
  why: an OPTIONS with a body (RFC 9110 section 9.3.7)

- file: length-other-name.raw
  verdict: one request
  upstream: ['POST / abc']
  why: names that only look like it (RFC 9112 section 6.2)

- file: length-plain-length.raw
  verdict: one request
  upstream: ['POST / abc']
  why: a plain length (RFC 9112 section 6.2)

- file: length-plus-sign.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a plus sign (RFC 9112 section 6.3)

- file: length-quotes.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: quotes (RFC 9112 section 6.3)

- file: length-semicolon.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a parameter (RFC 9112 section 6.2)

- file: length-trailing-comma.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a list with an empty element (RFC 9112 section 6.2)

- file: length-twenty-zeros.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: so many digits that some readers overflow (RFC 9112 section 6.2)

- file: length-two-different-lengths.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: two different lengths (RFC 9112 section 6.3)

- file: length-two-equal-lengths.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: two equal lengths (RFC 9112 section 6.3)

- file: length-two-other-case.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: two lengths, even if equal, show that somebody in between added one (RFC 9112 section 6.3)

- file: length-underscore.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: an underscore (RFC 9112 section 6.3)

- file: length-unit.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: a unit (RFC 9112 section 6.2)

- file: length-vertical-tab.raw
  verdict: refused 400
  code: HTTP_HEADER_INVALID
  why: a vertical tab, which some trim (RFC 9112 section 6.2)

- file: length-zero-then-three.raw
  verdict: refused 400
  code: HTTP_LENGTH_INVALID
  why: the first or the last of two lengths (RFC 9112 section 6.3)

- file: line-all-cr.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: CR alone as line end (RFC 9112 section 2.2)

- file: line-all-line-feeds.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: 'no CR at all: allowed to be read, and read differently by others (RFC 9112 section 2.2)'

- file: line-bare-cr-ends-the-head.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a bare CR ends the head (RFC 9112 section 2.2)

- file: line-bare-cr-inside-a-value.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a bare CR inside a value (RFC 9112 section 2.2)

- file: line-bare-lf-ends-a-header.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a bare LF ends a header (RFC 9112 section 2.2)

- file: line-bare-lf-ends-the-head.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a bare LF ends the head (RFC 9112 section 2.2)

- file: line-bare-lf-ends-the-request-line.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a bare LF ends the request line (RFC 9112 section 2.2)

- file: line-byte-order-mark.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a byte order mark before the method (RFC 9112 section 3.1)

- file: line-cr-before-request.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a CR before the request (RFC 9112 section 2.2)

- file: line-cr-cr-lf.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: CR CR LF (RFC 9112 section 2.2)

- file: line-cr-cr-lf-start.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: CR CR LF behind the version (RFC 9112 section 2.2)

- file: line-cr-in-target.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: a bare CR in the target (RFC 9112 section 2.2)

- file: line-crlf-behind-a-body.raw
  verdict: pipelined 2
  upstream: ['POST / abc', 'GET /b']
  why: old clients send an empty line behind a body (RFC 9112 section 2.2)

- file: line-head-ends-lf-cr-lf.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: 'LF CR LF: the end of the head, or not yet (RFC 9112 section 2.2)'

- file: line-lf-before-request.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: an empty line of LF alone before the request (RFC 9112 section 2.2)

- file: line-one-empty-line-before.raw
  verdict: one request
  upstream: ['GET /']
  why: one empty line before (RFC 9112 section 2.2)

- file: line-proxy-v2.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: the binary PROXY header where none is expected (RFC 9112 section 2.2)

- file: line-two-empty-lines-before.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: two empty lines before (RFC 9112 section 2.2)

- file: line-value-ends-lf-lf.raw
  verdict: refused 400
  code: HTTP_LINE_INVALID
  why: the head ends at LF LF for some (RFC 9112 section 2.2)

- file: method-colon.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a field as request line (RFC 9112 section 3.1)

- file: method-connect.raw
  verdict: refused 501
  code: HTTP_METHOD_UNSUPPORTED
  why: CONNECT (RFC 9112 section 3.1)

- file: method-connect-smuggled.raw
  verdict: refused 501
  code: HTTP_METHOD_UNSUPPORTED
  why: no tunnel is made, and what follows is not read (RFC 9110 section 9.3.6)

- file: method-connect-with-length.raw
  verdict: refused 501
  code: HTTP_METHOD_UNSUPPORTED
  why: a CONNECT has no body (RFC 9110 section 9.3.6)

- file: method-lower-case.raw
  verdict: one request
  upstream: ['get /']
  unjudged: true
  why: 'methods are compared by case: another method, not GET (RFC 9110 section 9.1)'

- file: method-parentheses.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: no method (RFC 9112 section 3.1)

- file: method-trace.raw
  verdict: refused 501
  code: HTTP_METHOD_UNSUPPORTED
  why: TRACE (RFC 9112 section 3.1)

- file: method-trace-with-body.raw
  verdict: refused 501
  code: HTTP_METHOD_UNSUPPORTED
  why: 'a TRACE has no body: readers that think so serve it as a request (RFC 9110 section 9.3.8)'

- file: method-unknown.raw
  verdict: one request
  upstream: ['FOO /a abc']
  unjudged: true
  why: an unknown method is framed like any other (RFC 9112 section 6.3)

- file: pipeline-bodies.raw
  verdict: pipelined 4
  upstream: ['POST / abc', 'POST / abc', 'PUT /c', 'GET /d']
  why: each body ends where its framing says (RFC 9112 section 9.3.2)

- file: pipeline-empty-lines.raw
  verdict: pipelined 2
  upstream: ['GET /1', 'GET /2']
  why: one empty line before each (RFC 9112 section 2.2)

- file: pipeline-get-then-chunks.raw
  verdict: one request, refused 400
  code: HTTP_START_LINE_INVALID
  upstream: ['GET /']
  why: chunks nobody announced (RFC 9112 section 6.3)

- file: pipeline-none-then-body.raw
  verdict: one request, refused 400
  code: HTTP_START_LINE_INVALID
  upstream: ['POST /']
  why: 'no framing, no body: what follows is no request (RFC 9112 section 6.3)'

- file: pipeline-then-both.raw
  verdict: one request, refused 400
  code: HTTP_LENGTH_AND_CODING
  upstream: ['GET /']
  why: the first is answered, the second is none (RFC 9112 section 6.1)

- file: pipeline-then-rest-of-body.raw
  verdict: one request, refused 400
  code: HTTP_START_LINE_INVALID
  upstream: ['POST / abc']
  why: 'a body longer than its length: the rest is no request (RFC 9112 section 6.3)'

- file: pipeline-three.raw
  verdict: pipelined 3
  upstream: ['GET /1', 'GET /2', 'HEAD /3']
  why: three requests and three answers in their order (RFC 9112 section 9.3.2)

- file: pipeline-two-then-line-feed.raw
  verdict: pipelined 2, refused 400
  code: HTTP_LINE_INVALID
  upstream: ['GET /', 'GET /']
  why: two are answered, the third is none (RFC 9112 section 2.2)

- file: plain-no-length-no-body.raw
  verdict: one request
  upstream: ['POST /']
  why: no length, no body (RFC 9112 section 6.3)

- file: start-0-9-with-smuggled.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: HTTP/0.9 ends with its line (RFC 9112 section 3)

- file: start-2-0-request.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: HTTP/2.0 in a line of HTTP/1.1 (RFC 9112 section 2.3)

- file: start-8-bit-target.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: an 8-bit target (RFC 9112 section 3)

- file: start-blank-before-the-method.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a blank before the method (RFC 9112 section 3)

- file: start-blank-behind-the-version.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a blank behind the version (RFC 9112 section 3)

- file: start-blank-in-the-target.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a blank in the target (RFC 9112 section 3)

- file: start-empty-target.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: an empty target (RFC 9112 section 3)

- file: start-fragment.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a fragment (RFC 9112 section 3)

- file: start-http-0-9.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: HTTP/0.9 (RFC 9112 section 3)

- file: start-http-1-2.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: HTTP/1.2 (RFC 9112 section 2.3)

- file: start-http-2-0.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: HTTP/2.0 (RFC 9112 section 2.3)

- file: start-http-2-preface.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: the preface of HTTP/2 where only HTTP/1.1 is spoken (RFC 9113 section 3.4)

- file: start-http-in-small-letters.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: http in small letters (RFC 9112 section 3)

- file: start-longer-version.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a longer version (RFC 9112 section 3)

- file: start-no-target.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: no target (RFC 9112 section 3)

- file: start-nul-in-method.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a NUL in the method (RFC 9112 section 3.1)

- file: start-nul-in-the-target.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a NUL in the target (RFC 9112 section 3)

- file: start-proxy-line.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'a PROXY line where none is expected: nobody may name his own address (RFC 9112 section 3)'

- file: start-response.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a response is no request (RFC 9112 section 2.1)

- file: start-sip.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: another protocol (RFC 9112 section 2.3)

- file: start-smuggled-in-target.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a tab behind the version (RFC 9112 section 3)

- file: start-tab-instead-of-a-blank.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a tab instead of a blank (RFC 9112 section 3)

- file: start-two-blanks.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: two blanks (RFC 9112 section 3)

- file: start-version-0-0.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: 'a version that is not spoken here: HTTP/0.0 (RFC 9112 section 2.3)'

- file: start-version-0-9.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: 'a version that is not spoken here: HTTP/0.9 (RFC 9112 section 2.3)'

- file: start-version-01-1.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP/01.1 (RFC 9112 section 2.3)'

- file: start-version-1-01.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP/1.01 (RFC 9112 section 2.3)'

- file: start-version-1-9.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: 'a version that is not spoken here: HTTP/1.9 (RFC 9112 section 2.3)'

- file: start-version-3-0.raw
  verdict: refused 505
  code: HTTP_VERSION_UNSUPPORTED
  why: 'a version that is not spoken here: HTTP/3.0 (RFC 9112 section 2.3)'

- file: start-version-blank.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP /1.1 (RFC 9112 section 2.3)'

- file: start-version-comma.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP/1,1 (RFC 9112 section 2.3)'

- file: start-version-https.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTPS/1.1 (RFC 9112 section 2.3)'

- file: start-version-icy.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: ICY/1.1 (RFC 9112 section 2.3)'

- file: start-version-lower.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HtTP/1.1 (RFC 9112 section 2.3)'

- file: start-version-no-minor.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP/1 (RFC 9112 section 2.3)'

- file: start-version-nul.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP/1.1 and NUL (RFC 9112 section 2.3)'

- file: start-version-sign.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'no version: HTTP/+1.1 (RFC 9112 section 2.3)'

- file: start-version-twice.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: 'blanks in the target: which version counts (RFC 9112 section 3)'

- file: start-vertical-tab.raw
  verdict: refused 400
  code: HTTP_START_LINE_INVALID
  why: a vertical tab as blank (RFC 9112 section 3)

- file: target-absolute-1-0-no-host.raw
  verdict: one request, closed
  upstream: ['GET /c']
  host: 'b'
  why: HTTP/1.0 without Host gets that of its target (RFC 9112 section 3.2.2)

- file: target-absolute-bad-host.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: a Host that is none, even if it is replaced (RFC 9112 section 3.2)

- file: target-absolute-capitals.raw
  verdict: one request
  upstream: ['GET /c']
  host: 'b:81'
  why: schemes know no case (RFC 3986 section 3.1)

- file: target-absolute-host-missing.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: Host is due even where the target names one (RFC 9112 section 3.2)

- file: target-absolute-no-path.raw
  verdict: one request
  upstream: ['GET /']
  host: 'b'
  why: an empty path is / (RFC 9112 section 3.2.1)

- file: target-absolute-other-host.raw
  verdict: one request
  upstream: ['GET /c']
  host: 'b'
  why: the authority of the target replaces Host (RFC 9112 section 3.2.2)

- file: target-absolute-query.raw
  verdict: one request
  upstream: ['GET /?c']
  host: 'b'
  why: an empty path before a query is / (RFC 9112 section 3.2.1)

- file: target-absolute-two-hosts.raw
  verdict: refused 400
  code: HTTP_HOST_INVALID
  why: two Hosts (RFC 9112 section 3.2)

- file: target-another-scheme.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: another scheme (RFC 9112 section 3.2)

- file: target-asterisk-for-get.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: an asterisk for GET (RFC 9112 section 3.2)

- file: target-asterisk-path.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: more than an asterisk (RFC 9112 section 3.2.4)

- file: target-at-sign.raw
  verdict: one request
  upstream: ['GET /@b']
  host: 'a'
  why: an @ in a path is a letter (RFC 9112 section 3.2.1)

- file: target-authority-form.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: authority-form is for CONNECT alone (RFC 9112 section 3.2.3)

- file: target-backslash.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: browsers read a backslash as a slash (RFC 3986 section 3.2)

- file: target-no-authority.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: an http URI has an authority (RFC 9110 section 4.2.1)

- file: target-no-slash-before-the-target.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: no slash before the target (RFC 9112 section 3.2)

- file: target-one-slash.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: one slash behind the scheme (RFC 9110 section 4.2.1)

- file: target-percent-crlf.raw
  verdict: one request
  upstream: ['GET /%0d%0aHost:%20b']
  host: 'a'
  why: encoded line ends stay encoded (RFC 9112 section 3.2.1)

- file: target-percent-host.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: userinfo behind an encoded slash (RFC 9110 section 4.2.4)

- file: target-two-slashes.raw
  verdict: one request
  upstream: ['GET //b/c']
  host: 'a'
  why: two slashes begin a path, not an authority (RFC 9112 section 3.2.1)

- file: target-userinfo-in-the-target.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: userinfo in the target (RFC 9112 section 3.2)

- file: target-userinfo-port.raw
  verdict: refused 400
  code: HTTP_TARGET_INVALID
  why: what looks like host and port is userinfo (RFC 9110 section 4.2.4)

- file: trailer-authorization.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [authorization, cookie]
  why: who asks is said in the head (RFC 9110 section 6.5.1)

- file: trailer-connection.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [-connection, upgrade, -keep-alive]
  why: fields of the hop (RFC 9110 section 7.6.1)

- file: trailer-content-length.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [content-length]
  why: framing in a trailer is too late (RFC 9110 section 6.5.1)

- file: trailer-cr.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: a bare CR in a trailer (RFC 9112 section 7.1.2)

- file: trailer-empty-name.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: an empty name (RFC 9112 section 7.1.2)

- file: trailer-folded-trailer.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: a folded trailer (RFC 9112 section 7.1.2)

- file: trailer-host.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [-host]
  why: routing in a trailer is too late (RFC 9110 section 6.5.1)

- file: trailer-is-a-request.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: 'a request where trailers stand: some skip the empty line (RFC 9112 section 7.1.2)'

- file: trailer-line-feed.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: a bare LF between trailers (RFC 9112 section 7.1.2)

- file: trailer-marks.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [-x-forwarded-for, -proxy-beroute, -forwarded]
  why: marks of peers and proxies (RFC 7239 section 8.1)

- file: trailer-no-colon.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: a line without colon (RFC 9112 section 7.1.2)

- file: trailer-nul.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: a NUL in a trailer (RFC 9112 section 7.1.2)

- file: trailer-second-end.raw
  verdict: one request, refused 400
  code: HTTP_START_LINE_INVALID
  upstream: ['POST /']
  why: what follows the end is no request (RFC 9112 section 7.1.2)

- file: trailer-then-request.raw
  verdict: pipelined 2
  upstream: ['POST /', 'GET /b']
  why: the request behind the trailers is the next one (RFC 9112 section 7.1.2)

- file: trailer-trailer.raw
  verdict: one request
  upstream: ['POST /']
  why: a trailer (RFC 9112 section 7.1.2)

- file: trailer-trailer-with-a-blank-before-the-colon.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: a trailer with a blank before the colon (RFC 9112 section 7.1.2)

- file: trailer-trailers-ended-by-lf.raw
  verdict: broken 400
  code: HTTP_TRAILER_INVALID
  why: trailers ended by LF (RFC 9112 section 7.1.2)

- file: trailer-transfer-encoding.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [-transfer-encoding]
  why: framing in a trailer is too late (RFC 9110 section 6.5.1)

- file: trailer-underscores.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [content_length, transfer_encoding]
  why: CGI and similar interfaces treat these names as the same (RFC 3875 section 4.1.18)

- file: upgrade-both-framings.raw
  verdict: refused 400
  code: HTTP_LENGTH_AND_CODING
  why: an upgrade excuses no framing (RFC 9112 section 6.1)

- file: upgrade-h2c.raw
  verdict: one request
  upstream: ['GET /']
  without: [upgrade, http2-settings, connection]
  why: an upgrade to HTTP/2 that the application would take behind the peer's back (RFC 9113 section 3.1)

- file: upgrade-h2c-connection-names-less.raw
  verdict: one request
  upstream: ['GET /']
  without: [upgrade, connection]
  why: Connection that does not name HTTP2-Settings (RFC 9113 section 3.1)

- file: upgrade-h2c-pipelined.raw
  verdict: pipelined 2
  upstream: ['GET /', 'GET /b']
  without: [upgrade, http2-settings]
  why: 'what follows is HTTP/1.1: nothing was upgraded (RFC 9110 section 7.8)'

- file: upgrade-h2c-then-preface.raw
  verdict: one request, refused 505
  code: HTTP_VERSION_UNSUPPORTED
  upstream: ['GET /']
  without: [upgrade, http2-settings]
  why: HTTP/2 before anybody agreed to it (RFC 9113 section 3.4)

- file: upgrade-h2c-with-body.raw
  verdict: one request
  upstream: ['POST / abc']
  without: [upgrade, http2-settings]
  why: an upgrade with a body (RFC 9110 section 7.8)

- file: upgrade-h2c-without-connection.raw
  verdict: one request
  upstream: ['GET /']
  without: [upgrade]
  why: 'Upgrade without Connection: some read it all the same (RFC 9110 section 7.8)'

- file: upgrade-websocket-http-1-0.raw
  verdict: one request, closed
  upstream: ['GET /']
  without: [upgrade]
  why: HTTP/1.0 cannot be upgraded (RFC 9110 section 7.8)

- file: upgrade-websocket-with-body.raw
  verdict: one request
  upstream: ["POST / GET /smuggled HTTP/1.1\r\nHost: evil\r\n\r\n"]
  without: [upgrade, connection]
  why: 'a POST opens no WebSocket: its body is a body (RFC 6455 section 4.1)'

- file: waits-body-cut-short.raw
  verdict: waits
  why: a body cut short (RFC 9112 section 8)

- file: waits-chunk-huge.raw
  verdict: waits
  why: a chunk that is allowed and never comes (RFC 9112 section 8)

- file: waits-chunk-that-never-ends.raw
  verdict: waits
  why: a chunk that never ends (RFC 9112 section 8)

- file: waits-empty-line.raw
  verdict: waits
  why: an empty line is no request (RFC 9112 section 2.2)

- file: waits-final-crlf-missing.raw
  verdict: waits
  why: the last chunk without the empty line behind it (RFC 9112 section 8)

- file: waits-half-crlf.raw
  verdict: waits
  why: half of the final CRLF (RFC 9112 section 8)

- file: waits-head-not-ended.raw
  verdict: waits
  why: a head without its end (RFC 9112 section 2.1)

- file: waits-last-chunk-missing.raw
  verdict: waits
  why: no last chunk (RFC 9112 section 8)

- file: waits-length-huge.raw
  verdict: waits
  why: a length that is allowed and never comes (RFC 9112 section 8)

- file: waits-tls-client-hello.raw
  verdict: waits
  why: 'TLS on a port without it: no line yet (RFC 9112 section 3)'

- file: waits-trailer-not-ended.raw
  verdict: waits
  why: trailers without their end (RFC 9112 section 8)
