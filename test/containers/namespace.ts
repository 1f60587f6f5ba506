/** Gives a test its own namespace in an existing Kubernetes cluster. */
import { randomBytes } from 'node:crypto';
import type { Test } from 'tap';
import { Project } from './project.js';

/**
 * Returns a project whose `kubectl` and `helm` use a new namespace with the restricted Pod Security level. It has a
 * copy of the kubeconfig, so the user's current context does not change. The namespace is deleted when the test ends.
 */
export async function openNamespace(t: Test, context: string): Promise<Project> {
  const project = new Project(t);
  const name = `lumesh-test-${randomBytes(4).toString('hex')}`;
  // These variables would override the kubeconfig.
  for (const variable of Object.keys(project.env))
    if (/^HELM_(KUBE|NAMESPACE)/.test(variable)) delete project.env[variable];
  project.env.CONTEXT = context;
  await project.sh('umask 077; kubectl config view --minify --flatten --context "$CONTEXT" > kubeconfig');
  project.env.KUBECONFIG = project.path('kubeconfig');
  await project.sh(`kubectl config set-context --current --namespace ${name}; kubectl create namespace ${name}`);
  t.teardown(async () => {
    try {
      if (!t.passing()) console.error(await project.sh('kubectl get pods; kubectl events --types Warning | tail -30'));
    } finally {
      await project.sh(`kubectl delete namespace ${name} --wait=false`);
    }
  });
  await project.sh(`
    kubectl label namespace ${name} pod-security.kubernetes.io/enforce=restricted
    kubectl wait --for=create serviceaccount/default`);
  return project;
}
