/**
 * A plug-in, for a rule that XML cannot express. Two parties give the same routing key in either
 * direction, so a return call reaches the instance of the first call. `null` selects the fallback key.
 *
 * @param {import('../src/protocol/dcr/index.ts').SipSubject} request
 * @param {import('../src/protocol/dcr/index.ts').RuleTools} tools
 */
export function sipKey(request, tools) {
  const parties = ['From', 'To'].map((name) => {
    const address = tools.uris.nameAddr(request.header(name) ?? '');
    const uri = address && tools.uris.uri(address.uri);
    if (uri?.scheme !== 'tel') return uri?.user;
    // This is undefined while the ENUM lookup is pending; the plug-in is called again afterwards.
    return tools.numbers.resolve(uri.user.replace(/[-.()]/g, ''));
  });
  return parties.every(Boolean) ? parties.sort().join('|') : null;
}

/** @param {import('../src/protocol/dcr/index.ts').HttpSubject} request */
export function httpKey(request) {
  const parties = [request.parameter('me'), request.parameter('other')];
  return parties.every(Boolean) ? parties.sort().join('|') : null;
}
