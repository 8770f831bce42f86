import { namesKey, unnamedPath, withTarget } from './request-items.ts';
import type { KeyReading, RequestItem } from './rules.ts';
import type { HttpSubject } from './subject.ts';
import type { Read } from './value.ts';

/** Returns the only reading of a plug-in. It names a routing key unless the plug-in finds it in any request of that client. */
export function pluginReadings(read: Read<HttpSubject>, subject: HttpSubject): KeyReading[] {
  const found = new Set<RequestItem>();
  const noted = <Value>(item: RequestItem, value: Value): Value => {
    if (value !== undefined) found.add(item);
    return value;
  };
  const value = read({
    ...withTarget(subject, subject.target),
    header: (name) => noted(`header ${name.toLowerCase()}`, subject.header(name)),
    headers: (name) => noted(`header ${name.toLowerCase()}`, subject.headers(name)),
    parameter: (name) => noted(`parameter ${name}`, subject.parameter(name)),
    cookie: (name) => noted(`cookie ${name}`, subject.cookie(name)),
  });
  if (typeof value !== 'string') return [];
  const isNamed = (name: string): boolean => namesKey(`header ${name.toLowerCase()}`);
  const items = (): RequestItem[] => {
    const ambient: HttpSubject = {
      ...withTarget(subject, unnamedPath),
      header: (name) => (isNamed(name) ? undefined : subject.header(name)),
      headers: (name) => (isNamed(name) ? [] : subject.headers(name)),
      parameter: () => undefined,
    };
    return read(ambient) === value ? [] : ['query'];
  };
  const respellings = Array.from(found, (item) => ({ item, written: '', read: '' }));
  return [{ value, prefix: '', items, respellings }];
}
