import { z } from 'zod';
import { operations, type Operation } from './operations.ts';
import { shapes } from './shapes.ts';

const { STATUS_CODES } = process.getBuiltinModule('node:http');

type Content = Operation['answers'][number];

/** Describes the admin API in OpenAPI 3.0, because most client generators cannot read later versions. */
export function openApiDocument(): Readonly<Record<string, unknown>> {
  const paths: Record<string, Record<string, unknown>> = {};
  for (const [location, operation] of Object.entries(operations)) {
    const [method, path] = location.split(' ') as [string, string];
    const name = path === '/' || !path.endsWith('/') ? path : `${path}{name}`;
    (paths[name] ??= {})[method.toLowerCase()] = described(operation, method, name !== path);
  }
  return {
    openapi: '3.0.3',
    info: {
      title: 'Sailring admin API',
      version: '1',
      license: { name: 'Apache-2.0', url: 'https://www.apache.org/licenses/LICENSE-2.0' },
      description:
        'Later releases may add routes and object members, but do not remove any. Without `admin.token`, the peer generates a token in the file `admin-token` of its data folder. GET requests other than /bans, /calls, /pins and /trace then need none, but their Host header must name a loopback address or the address of the admin server. Without that token and without a filter, /calls returns only `count`, `silentPeers` and the reason in `withheld`.',
    },
    servers: [{ url: 'http://127.0.0.1:7948' }],
    paths,
    components: {
      schemas: schemas(),
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', description: '`admin.token`: full access' },
        readToken: {
          type: 'http',
          scheme: 'bearer',
          description: '`admin.readToken`: read-only access',
        },
      },
    },
  };
}

function described(operation: Operation, method: string, isNamed: boolean): object {
  const { id, summary, query = {}, body, answers, isOpen, isReading } = operation;
  const rejections = isOpen ? {} : ({ 401: 'Fault', 403: 'Fault' } as const);
  const tooLarge = body === undefined ? {} : ({ 413: 'Fault' } as const);
  const isForReaders = method === 'GET' || isReading === true;
  const parameters = [
    ...(isNamed ? [parameter('path', 'name!', 'name of the instance')] : []),
    ...Object.entries(query).map(([name, about]) => parameter('query', name, about)),
  ];
  return {
    operationId: id,
    summary,
    ...(parameters.length === 0 ? {} : { parameters }),
    ...(body === undefined ? {} : { requestBody: { required: true, content: contentOf(body) } }),
    responses: Object.fromEntries(
      Object.entries({ ...answers, ...rejections, ...tooLarge }).map(([status, content]) => [
        status,
        { description: STATUS_CODES[status], content: contentOf(content) },
      ]),
    ),
    security: isOpen ? [] : [{ token: [] }, ...(isForReaders ? [{ readToken: [] }] : [])],
  };
}

function parameter(location: 'path' | 'query', name: string, description: string): object {
  const required = name.endsWith('!');
  const schema = { type: 'string' };
  return { name: name.replace('!', ''), in: location, required, description, schema };
}

function contentOf(content: Content): object {
  if (typeof content === 'string')
    return { 'application/json': { schema: { $ref: `#/components/schemas/${content}` } } };
  const [type, description] = content;
  return { [type]: { schema: { type: 'string', description } } };
}

function schemas(): object {
  const registry = z.registry<{ id: string }>();
  for (const [id, shape] of Object.entries(shapes)) registry.add(shape, { id });
  const made = z.toJSONSchema(registry, {
    target: 'openapi-3.0',
    // Zod's input mode lets the schemas accept additional properties, which later releases may add.
    io: 'input',
    uri: (id) => `#/components/schemas/${id}`,
  });
  for (const schema of Object.values(made.schemas)) delete schema.$id;
  return made.schemas;
}
