import { demand } from '../facts.ts';
import { schemaFacts, type Schema } from './json-schema.ts';

interface Body {
  readonly content: Readonly<Record<string, { readonly schema: Schema }>>;
}

interface Operation {
  readonly operationId: string;
  readonly parameters?: readonly { readonly name: string; readonly required: boolean }[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
  readonly security: readonly object[];
}

export interface OpenApi {
  readonly paths?: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components?: { readonly schemas: Readonly<Record<string, Schema>> };
}

/**
 * Returns the admin routes as the OpenAPI document describes them. `test/host/admin/openapi.test.ts` keeps the document true.
 * The names of operations and schemas are facts too, because generated clients use them.
 */
export function routeFacts({ paths = {}, components }: OpenApi): string[] {
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, operation]) =>
      operationFacts(`route ${method.toUpperCase()} ${path}`, operation),
    ),
  );
  const bodies = Object.entries(components?.schemas ?? {}).flatMap(([name, schema]) => {
    const isWritten = routes.some((fact) => fact.endsWith(`: accepts <${name}>`));
    return schemaFacts(`schema ${name}`, [schema], isWritten ? 'written' : 'read');
  });
  return [...routes, ...bodies];
}

function operationFacts(subject: string, operation: Operation): string[] {
  const { operationId, parameters = [], requestBody, responses, security } = operation;
  const exists = `${subject}: is called ${operationId}`;
  const tokens = security.flatMap((scheme) => Object.keys(scheme));
  return [
    exists,
    ...(tokens.length === 0 ? ['no token'] : tokens).map((it) => `${subject}: works with ${it}`),
    ...parameters.map(({ name }) => `${subject}: has parameter ${name}`),
    ...parameters.filter((it) => it.required).map((it) => demand(exists, `parameter ${it.name}`)),
    ...(requestBody === undefined ? [] : [demand(exists, 'a body')]),
    ...formsOf(requestBody).map((form) => `${subject}: accepts ${form}`),
    ...Object.entries(responses).flatMap(([status, body]) =>
      formsOf(body).map((form) => `${subject}: responds ${status} with ${form}`),
    ),
  ];
}

function formsOf(body: Body | undefined): string[] {
  return Object.entries(body?.content ?? {}).map(([type, { schema }]) =>
    schema.$ref === undefined ? type : `<${schema.$ref.split('/').at(-1)!}>`,
  );
}
