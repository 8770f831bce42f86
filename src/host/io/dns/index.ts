export { createNaptrQuery, parseDnsServer, type NaptrAnswer } from './dns-query.ts';
export { enumClock, createEnumResolver, EnumResolver, type EnumOptions } from './enum.ts';
export { chooseSipUri, type NaptrRecord } from './naptr.ts';
export { SipResolver, type SipResolverOptions } from './sip-resolver.ts';
export { createOutgoingResolver } from './outgoing-resolver.ts';
export type { DnsRecords } from './dns-message.ts';
export { NameServers } from './name-servers.ts';
export { ResolvConfFile } from './resolv-conf.ts';
export type { SrvRecord } from './srv.ts';
