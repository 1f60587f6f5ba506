/** The backend that submits jobs. A job is on disk when the publish returns. */
import { lumesh, serve } from '../backend.mjs';

serve(8080, {
  'POST /jobs': async ({ image }) => {
    const { position } = await lumesh.publish('jobs', { image });
    return [200, { position }];
  },
});
