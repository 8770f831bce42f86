/** The numbers that mobile phones know in every country (3GPP TS 22.101 section 10.1.1). */
const universal = '112 911 000 08 110 118 119 999';

/** The short numbers of police, fire brigade, ambulance and rescue services, and the countries that use them. */
const national: readonly (readonly [numbers: string, countries: string])[] = [
  ['911 988', 'US CA PR'],
  ['911', 'MX DO EC UY PY VE CR PA SV JO ET PH'],
  ['999 112', 'GB IE GG IM JE HK MY KE UG'],
  ['999', 'BD BH QA'],
  ['112', 'DK FI IS NL PT SE EE LT MT RO TR NG GH'],
  ['112 110', 'DE'],
  ['112 110 113', 'NO LV'],
  ['112 113', 'LU SI'],
  ['112 15 17 18 114 115 119 191 196 197', 'FR MC RE GP MQ GF'],
  ['112 100 101', 'BE'],
  ['112 122 128 133 140 141 144', 'AT'],
  ['112 117 118 144 145 1414', 'CH LI'],
  ['112 113 115 118 1530', 'IT'],
  ['112 061 062 080 085 091 092', 'ES'],
  ['112 997 998 999', 'PL AE SA'],
  ['112 150 155 156 158', 'CZ SK'],
  ['112 104 105 107', 'HU'],
  ['112 100 108 166 199', 'GR'],
  ['112 199', 'CY'],
  ['112 150 160 166', 'BG'],
  ['112 192 193 194', 'HR RS'],
  ['112 101 102 103 104', 'RU UA BY KZ'],
  ['100 101 102', 'IL'],
  ['112 100 101 102 108', 'IN'],
  ['15 16 115 1122', 'PK'],
  ['110 119 120 122', 'CN'],
  ['110 118 119', 'JP TW'],
  ['112 119', 'KR'],
  ['995 999', 'SG'],
  ['191 199 1669', 'TH'],
  ['113 114 115', 'VN'],
  ['112 110 113 118 119', 'ID'],
  ['000 106 112', 'AU'],
  ['111', 'NZ'],
  ['112 10111 10177', 'ZA'],
  ['122 123 180', 'EG'],
  ['15 19 177', 'MA'],
  ['190 191 192 193', 'BR'],
  ['911 100 101 107', 'AR'],
  ['131 132 133', 'CL'],
  ['123', 'CO'],
  ['105 106 116', 'PE'],
];

/** Universal numbers that may also reach help in a country. They give its trunks no precedence. */
const secondary = { 110: 'EE TR PE', 118: 'CR', 119: 'CO', 999: 'CN GH' };

/** Returns the numbers that must never be taken for extensions in a country, or none if the country is not listed. */
export function reservedNumbersIn(country = ''): string[] {
  const rows = Object.entries(secondary).filter(([, all]) => all.split(' ').includes(country));
  return [...emergencyNumbersIn(country), ...rows.map(([number]) => number)];
}

/** @param country an ISO 3166 code */
export function emergencyNumbersIn(country: string | undefined): string[] {
  const row = national.find(([, countries]) => countries.split(' ').includes(country ?? ''));
  return row?.[0].split(' ') ?? [];
}

/** Returns the emergency numbers of a site: the universal ones, those of its own and its trunks' countries, and the configured ones. */
export function emergencyNumbersOf(
  trunks: readonly { readonly numbers?: { readonly country: string } | undefined }[] = [],
  configured: readonly string[] = [],
  country?: string,
): ReadonlySet<string> {
  const ofCountries = trunks.flatMap(({ numbers }) => emergencyNumbersIn(numbers?.country));
  return new Set([
    ...universal.split(' '),
    ...emergencyNumbersIn(country),
    ...ofCountries,
    ...configured,
  ]);
}
