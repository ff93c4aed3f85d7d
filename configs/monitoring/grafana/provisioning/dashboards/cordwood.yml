apiVersion: 1
providers:
  - name: cordwood
    folder: Cordwood
    type: file
    options: { path: $DASHBOARDS_DIR }
