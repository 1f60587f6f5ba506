/** The parts that the OpenAPI descriptions of both versions share. */
import type { Schema } from './json-schema.js';

export const jsonContent = (schema: Schema, example?: unknown): object => ({
  content: { 'application/json': { schema, example } },
});

export function preamble(version: string, description: string): object {
  return {
    openapi: '3.1.0',
    info: {
      title: 'lumesh',
      version,
      license: { name: 'MIT', identifier: 'MIT' },
      description: `${description} Any node serves requests for the entire cluster. If users are configured, authenticate with HTTP Basic or \`Authorization: Bearer name:password\`.`,
    },
    servers: [{ url: '/' }],
    security: [{}, { basic: [] }, { bearer: [] }],
  };
}

export const SECURITY_SCHEMES = {
  basic: { type: 'http', scheme: 'basic' },
  bearer: { type: 'http', scheme: 'bearer', description: 'The token is name:password.' },
};
