// Usage: node deploy/probe.mjs livez|readyz
// Exits with 0 if the peer in this container passes that check. The image has no curl.
const response = await fetch(`http://127.0.0.1:7948/${process.argv[2]}`).catch(() => undefined);
process.exit(response?.ok === true ? 0 : 1);
