apiVersion: 1
providers:
  - name: cordwood
    folder: Cordwood
    type: file
    options: { path: /etc/cordwood/dashboards }
