import { z } from 'zod';
import { httpAlgorithms } from '../../base/algorithm.ts';

export const poolHttp = z
  .strictObject({
    algorithm: z
      .enum([...httpAlgorithms, 'client-address'])
      .exactOptional()
      .describe('Algorithm for requests without a session or routing key.'),
  })
  .exactOptional()
  .describe('HTTP settings of the pool.');
