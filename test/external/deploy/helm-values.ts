/** The flags with the choices about access that the chart requires. They add no user and no secret. */
export const ACCESS = ['--set', 'config.clients.subscribe={news},config.access.metrics=open'];
