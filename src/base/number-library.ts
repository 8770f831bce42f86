import { createRequire } from 'node:module';
import type * as Core from 'libphonenumber-js/core';
import type * as Library from 'libphonenumber-js/max';

const require = createRequire(import.meta.url);
let library: typeof Library | undefined;
let parser: { readonly core: typeof Core; readonly metadata: Core.MetadataJson } | undefined;

/** Returns libphonenumber-js. It is loaded on first use, because it would add about 100 ms to the start of every process. */
export function numberLibrary(): typeof Library {
  return (library ??= require('libphonenumber-js/max') as typeof Library);
}

/** Parses a text that consists of one telephone number. The result is the library's own, at about half the cost. */
export function parseNumber(
  text: string,
  defaultCountry?: Core.CountryCode,
): Core.PhoneNumber | undefined {
  parser ??= {
    core: require('libphonenumber-js/core') as typeof Core,
    metadata: withUnlistedCountries(require('libphonenumber-js/max/metadata') as Core.MetadataJson),
  };
  const options = { extract: false, ...(defaultCountry && { defaultCountry }) };
  return parser.core.parsePhoneNumberFromString(text, options, parser.metadata);
}

/**
 * The library validates its metadata about ten times for each number, and lists all countries each time. Parsing and
 * formatting only look countries up by their code, so this copy makes them non-enumerable.
 */
function withUnlistedCountries(metadata: Core.MetadataJson): Core.MetadataJson {
  const countries = {};
  for (const [code, value] of Object.entries(metadata.countries))
    Object.defineProperty(countries, code, { value });
  return { ...metadata, countries };
}
