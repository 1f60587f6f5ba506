/** The backend that submits jobs. A job is on disk when the publish returns. */
import { publish, serve } from '../backend.mjs';

serve(8080, {
  'POST /jobs': async ({ image }) => {
    const { position } = await publish('jobs', { image });
    return [200, { position }];
  },
});
