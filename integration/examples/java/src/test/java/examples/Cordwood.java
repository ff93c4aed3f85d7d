package examples;

import com.google.gson.Gson;
import com.google.gson.JsonObject;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.Map;
import java.util.function.IntSupplier;

/** A running {@code cordwood dev} and its fault API. */
record Cordwood(String bootstrapServers, String url, String token) {
  private static final HttpClient HTTP = HttpClient.newHttpClient();
  private static final Gson JSON = new Gson();

  /** Adds a fault. The result tells how often it has fired. */
  IntSupplier inject(Map<String, Object> fault) {
    var path = "/v1/faults/" + call("POST", "/v1/faults", fault).get("id");
    return () -> call("GET", path, null).get("fired").getAsInt();
  }

  JsonObject call(String method, String path, Object body) {
    var request = HttpRequest.newBuilder(URI.create(url + path)).header("Authorization", "Bearer " + token);
    try {
      var response = HTTP.send(request.method(method, BodyPublishers.ofString(JSON.toJson(body))).build(), BodyHandlers.ofString());
      if (response.statusCode() >= 300) {
        throw new IOException(response.body());
      }
      return JSON.fromJson(response.body(), JsonObject.class);
    } catch (IOException | InterruptedException e) {
      throw new IllegalStateException(method + " " + path, e);
    }
  }
}
