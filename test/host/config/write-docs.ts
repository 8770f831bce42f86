/** Regenerates the JSON Schema and the tables of the configuration and limits pages: `npm run docs`. */
import { writeFileSync } from 'node:fs';
import { docsFile, generatedDocs } from './generated-docs.ts';

for (const [name, text] of Object.entries(generatedDocs())) writeFileSync(docsFile(name), text);
