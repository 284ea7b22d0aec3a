-- The columns of Incus' global database that the agent reads.
CREATE TABLE config (key, value);
CREATE TABLE nodes (id INTEGER, name, address, state, heartbeat);
CREATE TABLE projects (id, name);
CREATE TABLE instances (id, name, project_id, node_id INTEGER);
CREATE TABLE instances_config (instance_id, key, value, UNIQUE (instance_id, key));
CREATE TABLE instances_profiles (instance_id, profile_id, apply_order);
CREATE TABLE instances_devices (id, instance_id, name, type);
CREATE TABLE instances_devices_config (instance_device_id, key, value);
CREATE TABLE profiles_config (profile_id, key, value);
CREATE TABLE profiles_devices (id, profile_id, name, type);
CREATE TABLE profiles_devices_config (profile_device_id, key, value);
CREATE TABLE storage_pools (name, driver);
CREATE TABLE cluster_groups (id, name);
CREATE TABLE nodes_cluster_groups (node_id, group_id);

INSERT INTO nodes SELECT column1, 'node' || column1, '10.50.1.' || column1 || ':8443', 0, '2999-01-01' FROM (VALUES (1), (2), (3));
INSERT INTO projects VALUES (1, 'default');
INSERT INTO instances VALUES (1, 'db', 1, 3), (2, 'web', 1, 3);
INSERT INTO instances_config SELECT id, 'volatile.last_state.power', 'RUNNING' FROM instances;
INSERT INTO instances_config VALUES (2, 'boot.autostart.priority', '5');
INSERT INTO instances_profiles SELECT id, 1, 1 FROM instances;
INSERT INTO profiles_devices VALUES (1, 1, 'root', 2), (2, 1, 'eth0', 1);
INSERT INTO profiles_devices_config VALUES (1, 'pool', 'remote'), (1, 'path', '/'), (2, 'network', 'overlay');
INSERT INTO storage_pools VALUES ('remote', 'ceph'), ('local', 'dir');
INSERT INTO cluster_groups VALUES (1, 'fast');
INSERT INTO nodes_cluster_groups VALUES (2, 1), (3, 1);
